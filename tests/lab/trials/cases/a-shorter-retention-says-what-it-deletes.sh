edit 's/influxdb: { /&retention_days: 3650, /; s/dags: .\/dags/&, keep_days: 7/; s/ kafka: { /&config: { log.retention.hours: 24 }, /
  s/mixed: {}/mixed: { config: { retention.ms: 3600000 } }/'
says 'deletes the points that are older than 3650 days, in seen' sdtd plan
says 'deletes the runs of DAGs that are older than 7 days' sdtd plan
says 'deletes the messages that are older than 24 hours' sdtd plan
says 'this deletes the messages that are older than 60 min' sdtd plan

edit 's/ kafka: { /&config: { log.retention.bytes: 100 }, /'
says 'a partition keeps more than `log.retention.bytes`' sdtd plan
says 'all but the newest 100 bytes' sdtd plan
