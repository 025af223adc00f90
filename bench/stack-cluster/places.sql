CREATE TABLE tweets (place STRING) WITH (
  'connector' = 'kafka', 'topic' = 'tweets', 'properties.bootstrap.servers' = '${kafka.bootstrap}',
  'properties.group.id' = '${job.name}', 'scan.startup.mode' = 'earliest-offset', 'format' = 'json');

CREATE TABLE places (place STRING, tweets BIGINT, PRIMARY KEY (place) NOT ENFORCED) WITH (
  'connector' = 'upsert-kafka', 'topic' = 'places', 'properties.bootstrap.servers' = '${kafka.bootstrap}',
  'key.format' = 'raw', 'value.format' = 'json');

INSERT INTO places SELECT COALESCE(place, '?'), COUNT(*) FROM tweets GROUP BY COALESCE(place, '?');
