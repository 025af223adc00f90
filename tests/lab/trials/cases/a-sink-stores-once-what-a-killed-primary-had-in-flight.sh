sql() { sdtd shell postgresql -- -Atc "$1"; }
echo '{"n":-1}' | produce rows
eventually says 'stored 1' sql "select 'stored ' || count(*) from rows where n < 0"
# `verify` waits for a synchronous standby, since no other standby can be promoted.
sdtd verify --quiet
primary=$(sdtd status | sed -n 's/^ *postgresql.server@\([^ ]*\) .* primary .*/\1/p')

# The lock keeps the sink's insert in flight.
sql 'begin; lock table rows in share mode; select pg_sleep(180)' >locker.txt 2>&1 &
eventually says locked sql "select 'locked' from pg_stat_activity where wait_event = 'PgSleep'"
seq -f '{"n":-%.0f}' 2 1000 | produce rows
eventually says waits sql "select 'waits' from pg_stat_activity where wait_event_type = 'Lock'"
on "$primary" 'systemctl kill --signal=KILL postgresql-server; systemctl stop postgresql-server'
eventually says '1000|1000' sql 'select count(*), count(distinct n) from rows where n < 0'
on "$primary" 'systemctl start postgresql-server'
wait
eventually sdtd verify
