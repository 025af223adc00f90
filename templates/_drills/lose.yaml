# Proves that a loss of messages is detected; `sdtd drill all` skips it. Not for combined nodes: pausing two of them would
# cost the controller quorum its majority.
title: Messages are lost on purpose, and the check notices it
french-title: Des messages sont perdus exprès, et la vérification le remarque
target: { roles: [kafka.broker], which: leads }
do: lose
