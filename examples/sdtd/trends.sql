-- Counts the tags of the tweets: for each minute into HBase, and for the last 60 seconds into the topic of the live chart.

-- The count of a minute is forgotten an hour after its last tweet. HBase keeps it.
SET 'table.exec.state.ttl' = '1 h';
-- HBase gets the counts at each checkpoint.
SET 'execution.checkpointing.interval' = '10 s';

CREATE TABLE tweets (created_at STRING, text STRING, arrival AS PROCTIME()) WITH (
  'connector' = 'kafka', 'topic' = 'tweets', 'properties.bootstrap.servers' = '${kafka.bootstrap}',
  'scan.startup.mode' = 'earliest-offset', 'format' = 'json', 'json.ignore-parse-errors' = 'true');

CREATE VIEW tags AS
SELECT SUBSTRING(created_at, 1, 16) AS `minute`, LOWER(tag) AS tag, arrival
FROM tweets CROSS JOIN UNNEST(REGEXP_EXTRACT_ALL(text, '#(\w+)')) AS found (tag)
WHERE created_at IS NOT NULL;

-- A row has a key such as `2027-01-05T08:15 snow`, and the column `d:tweets`. Each write sets the whole count, so
-- it does no harm that Flink repeats some after a failure.
CREATE TABLE tag_counts (minute_and_tag STRING PRIMARY KEY NOT ENFORCED, tweets BIGINT) WITH (
  'connector' = 'hbase', 'table-name' = 'tag_counts', 'zookeeper.quorum' = '${zookeeper.quorum}');

INSERT INTO tag_counts
SELECT minute_and_tag, COUNT(*) FROM (SELECT `minute` || ' ' || tag AS minute_and_tag FROM tags) GROUP BY minute_and_tag;

CREATE TABLE trends (tag STRING, tweets BIGINT) WITH (
  'connector' = 'kafka', 'topic' = 'trends', 'properties.bootstrap.servers' = '${kafka.bootstrap}', 'format' = 'json');

INSERT INTO trends
SELECT tag, COUNT(*) FROM HOP(TABLE tags, DESCRIPTOR(arrival), INTERVAL '5' SECONDS, INTERVAL '60' SECONDS)
GROUP BY window_start, window_end, tag;
