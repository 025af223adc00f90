#!/bin/sh
# Runs a Python file of this folder as a Spark application: submit.sh FILE [OPTION OF spark-submit]…
# Its driver runs here, so it can import this app's packages. Its executor runs on one of Spark's workers.
set -eu
program=$PWD/$1
shift

# Spark needs a working folder that it can write, and leaves files there if it is killed.
export TMPDIR="$TMPDIR/spark"
rm -rf "$TMPDIR"
mkdir "$TMPDIR"
cd "$TMPDIR"

# In HDFS, the folder /spark belongs to this user.
export HADOOP_USER_NAME=spark

exec "$SPARK_SUBMIT" \
    --conf spark.executor.extraJavaOptions="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC" \
    --conf spark.sql.session.timeZone=UTC \
    --conf spark.sql.shuffle.partitions=1 \
    --conf spark.ui.enabled=false \
    "$@" "$program"
