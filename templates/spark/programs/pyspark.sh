#!/bin/sh
# Opens Python with a session of Spark, as upstream's pyspark does. Arguments are those of spark-submit.
# shellcheck disable=SC2089,SC2090 # PySpark splits this variable with shlex, which respects the quotes.
for argument; do
    PYSPARK_SUBMIT_ARGS="$PYSPARK_SUBMIT_ARGS '$(printf %s "$argument" | sed "s/'/'\\\\''/g")'"
done
export PYSPARK_SUBMIT_ARGS="$PYSPARK_SUBMIT_ARGS pyspark-shell"

if [ -t 0 ]; then
    exec /usr/bin/python3 -i -c 'from pyspark.shell import *'
fi
# Input from a pipe is a program: no banner and no prompts, and an error is the exit code.
{
    echo 'from pyspark.sql import SparkSession; spark = SparkSession.builder.getOrCreate(); sc = spark.sparkContext; sql = spark.sql'
    cat
} | /usr/bin/python3 -
