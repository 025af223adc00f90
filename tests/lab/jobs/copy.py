import sys

from pyspark.sql import SparkSession
from pyspark.sql.functions import udf

# A function of Python, so that the executors need Python too.
mark = udf(lambda number: number.decode() + ",v1")
kafka = {"kafka.bootstrap.servers": sys.argv[1]}
spark = SparkSession.builder.getOrCreate()
numbers = spark.readStream.load(format="kafka", subscribe="numbers", startingOffsets="earliest", **kafka)
copies = numbers.select(mark("value").alias("value")).writeStream.queryName("copy")
copies.trigger(processingTime="3 seconds").start(format="kafka", topic="copies", **kafka).awaitTermination()
