# To see that a loss is told: `sdtd drill all` leaves it out. Brokers with controllers of their own only: with these, two that
# stand still would take the majority with them.
title: Messages are lost on purpose, and the check notices it
french-title: Des messages sont perdus exprès, et la vérification le remarque
target: { roles: [kafka.broker], which: leads }
do: lose
