on pi1 'systemctl stop haproxy-proxy'
eventually on pi2 'ip -4 address | grep 10.77.0.100/'
eventually curl -fsS -m 3 10.77.0.100/up
on pi1 'systemctl start haproxy-proxy'
eventually on pi1 'ip -4 address | grep 10.77.0.100/'
eventually on pi2 '! ip -4 address | grep 10.77.0.100/'

edit 's,10.77.0.100/24,10.77.0.300/24,'
if deploy; then exit 1; fi
curl -fsS -m 10 10.77.0.100/up
edit ''
deploy
