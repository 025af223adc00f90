import sys

from pyspark.sql import SparkSession

kafka = {
    "kafka.bootstrap.servers": sys.argv[1],
    "kafka.security.protocol": "SASL_SSL",
    "kafka.ssl.truststore.type": "PEM",
    "kafka.ssl.truststore.certificates": sys.argv[2],
    "kafka.sasl.mechanism": "SCRAM-SHA-512",
    "kafka.sasl.jaas.config": 'org.apache.kafka.common.security.scram.ScramLoginModule required username="shop" password="PASSWORD";',
}
spark = SparkSession.builder.getOrCreate()
orders = spark.readStream.load(format="kafka", subscribe="shop-orders", startingOffsets="earliest", **kafka)
copies = orders.select("value").writeStream.queryName("copy")
copies.start(format="kafka", topic="shop-copies", **kafka).awaitTermination()
