"""Reads `events` with Spark's Structured Streaming, a limited number of offsets per batch. jobs.ts has the protocol."""

import sys

from pyspark.sql import SparkSession

jars, offsets_per_batch = sys.argv[1:]
SETTINGS = {"spark.driver.extraClassPath": jars, "spark.driver.host": "127.0.0.1", "spark.ui.enabled": "false"}
spark = SparkSession.builder.master("local[1]").config(map=SETTINGS).getOrCreate()


def show(batch, _):
    values = [row.value.decode() for row in batch.select("value").collect()]
    print("\n".join(values) or "empty batch", flush=True)


for line in sys.stdin:
    broker, folder = line.split()
    query = (
        spark.readStream.format("kafka")
        .option("kafka.bootstrap.servers", broker)
        .options(subscribe="events", startingOffsets="earliest", maxOffsetsPerTrigger=offsets_per_batch)
        .load()
        .writeStream.option("checkpointLocation", folder)
        .trigger(processingTime="200 milliseconds")
        .foreachBatch(show)
        .start()
    )
    sys.stdin.readline()
    query.processAllAvailable()
    query.stop()
    print("stopped", flush=True)
