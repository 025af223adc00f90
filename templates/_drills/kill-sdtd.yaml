title: sdtd is killed while it restarts the brokers, and runs again
french-title: sdtd est tué pendant qu'il redémarre les brokers, puis relancé
target: { roles: [kafka.broker, kafka.node] }
do: kill-sdtd
