"""Reads a table with Spark's Structured Streaming. `table` is a TableAddress of python-clients.ts."""

from read_spark import address, session


def resume(table, way, checkpoint, options=None):
    """Runs a query from its checkpoint to the end of the table, and stops it. Returns the values that it read."""
    spark = session()
    values = []
    query = (
        spark.readStream.format("iceberg")
        .options(**(options or {}))
        .load(address(spark, table, way))
        .writeStream.option("checkpointLocation", checkpoint)
        .foreachBatch(lambda batch, _: values.extend(row.value for row in batch.collect()))
        .start()
    )
    try:
        query.processAllAvailable()
    finally:
        query.stop()
    return values
