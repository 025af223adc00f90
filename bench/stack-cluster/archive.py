"""Copies the topic `tweets` into Parquet files in HDFS."""

import sys

from pyspark.sql import SparkSession

stream = SparkSession.builder.getOrCreate().readStream.format("kafka").option("kafka.bootstrap.servers", sys.argv[1])
tweets = stream.option("subscribe", "tweets").load().selectExpr("CAST(value AS STRING)")
tweets.writeStream.trigger(processingTime="10 seconds").start("tweets", format="parquet").awaitTermination()
