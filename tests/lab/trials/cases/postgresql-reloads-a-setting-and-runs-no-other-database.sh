on pi1 "! systemctl is-active -q 'postgresql@*-main'"
started() { sdtd shell postgresql -- -Atc 'select pg_postmaster_start_time()'; }
before=$(started)
edit 's/postgresql: { /&config: { work_mem: 5MB }, /'
deploy
eventually says 5MB sdtd shell postgresql -- -Atc 'show work_mem'
[ "$(started)" = "$before" ]
edit ''
deploy
