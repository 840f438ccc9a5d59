"""Reads a table with Spark. `table` is a TableAddress of python-clients.ts."""

import sys
import uuid

from pyspark.sql import SparkSession

SETTINGS = {
    "spark.driver.extraClassPath": f"{sys.prefix}/jars/*",
    "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    "spark.driver.host": "127.0.0.1",
    "spark.driver.bindAddress": "127.0.0.1",
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
}


def scan(table, way, filters):
    spark = session()
    # load() would also read from a catalog, but reports a refused login as a missing table
    read = spark.read.format("iceberg").load if way == "folder" else spark.table
    records = read(address(spark, table, way))
    results = (records.where(condition.replace('"', "`")).collect() for condition in filters)
    return [[row.asDict(recursive=True) for row in rows] for rows in results]


def session():
    return SparkSession.builder.master("local[1]").config(map=SETTINGS).getOrCreate()


def address(spark, table, way):
    if way == "folder":
        return table["location"]
    # a new catalog each time, because Spark caches a catalog's settings and tables
    catalog = f"robust_{uuid.uuid4().hex}"
    properties = {"type": "rest", "uri": table["catalog"]}
    if s3 := table.get("s3"):
        properties |= {
            "client.region": s3["region"],
            "s3.endpoint": s3["endpoint"],
            "s3.path-style-access": "true",
            "s3.access-key-id": s3["accessKeyId"],
            "s3.secret-access-key": s3["secretAccessKey"],
        }
    if login := table.get("login"):
        properties |= {"rest.auth.type": "basic"} | {f"rest.auth.basic.{key}": value for key, value in login.items()}
    spark.conf.set(f"spark.sql.catalog.{catalog}", "org.apache.iceberg.spark.SparkCatalog")
    for key, value in properties.items():
        spark.conf.set(f"spark.sql.catalog.{catalog}.{key}", value)
    return f"{catalog}.topics.`{table['topic']}`"
