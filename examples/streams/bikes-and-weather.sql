-- Every ten seconds, for each city: how full its bike stations are, and how warm it is.

-- Results that are written exactly once become visible at a checkpoint.
SET 'execution.checkpointing.interval' = '10 s';

CREATE TABLE stations (
  contract_name STRING,
  bike_stands INT,
  available_bikes INT,
  sent_at TIMESTAMP_LTZ(3) METADATA FROM 'timestamp',
  WATERMARK FOR sent_at AS sent_at - INTERVAL '2' SECOND
) WITH (
  'connector' = 'kafka',
  'topic' = 'velib-stations',
  'properties.bootstrap.servers' = '${kafka.bootstrap}',
  'properties.group.id' = '${job.name}',
  'scan.startup.mode' = 'earliest-offset',
  'format' = 'json',
  'json.ignore-parse-errors' = 'true'
);

CREATE TABLE weather (
  city STRING,
  temperature_c DOUBLE,
  sent_at TIMESTAMP_LTZ(3) METADATA FROM 'timestamp',
  WATERMARK FOR sent_at AS sent_at - INTERVAL '2' SECOND
) WITH (
  'connector' = 'kafka',
  'topic' = 'weather',
  'properties.bootstrap.servers' = '${kafka.bootstrap}',
  'properties.group.id' = '${job.name}',
  'scan.startup.mode' = 'earliest-offset',
  'format' = 'json',
  'json.ignore-parse-errors' = 'true'
);

CREATE TABLE results (city STRING, window_end TIMESTAMP(0), percent_full INT, temperature_c DOUBLE) WITH (
  'connector' = 'kafka',
  'topic' = 'bikes-and-weather',
  'properties.bootstrap.servers' = '${kafka.bootstrap}',
  'format' = 'json',
  -- Each result is written once, whatever fails. Brokers refuse the default timeout of one hour.
  'sink.delivery-guarantee' = 'exactly-once',
  'sink.transactional-id-prefix' = '${job.name}-results',
  'properties.transaction.timeout.ms' = '900000'
);

CREATE VIEW bikes_by_city AS
SELECT contract_name AS city, window_start, window_end, 100 * SUM(available_bikes) / SUM(bike_stands) AS percent_full
FROM TUMBLE(TABLE stations, DESCRIPTOR(sent_at), INTERVAL '10' SECOND)
GROUP BY contract_name, window_start, window_end;

CREATE VIEW weather_by_city AS
SELECT city, window_start, window_end, AVG(temperature_c) AS temperature_c
FROM TUMBLE(TABLE weather, DESCRIPTOR(sent_at), INTERVAL '10' SECOND)
GROUP BY city, window_start, window_end;

INSERT INTO results
SELECT b.city, b.window_end, b.percent_full, ROUND(w.temperature_c, 1)
FROM bikes_by_city b JOIN weather_by_city w
ON b.city = w.city AND b.window_start = w.window_start AND b.window_end = w.window_end;
