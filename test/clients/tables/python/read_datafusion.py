"""Reads a table with iceberg-rust, through DataFusion. `table` is a TableAddress of python-clients.ts."""

from datafusion import SessionContext
from pyiceberg_core.datafusion import IcebergDataFusionTable
from read_pyiceberg import load


def offsets(table, way, filters):
    return scan(table, way, filters, '"offset"')


def scan(table, way, filters, columns="*"):
    metadata = "file://" + load(table, way).metadata_location.removeprefix("file://")
    db = SessionContext()
    db.register_table("records", IcebergDataFusionTable(["topics", table["topic"]], metadata, {}))
    results = (db.sql(f"SELECT {columns} FROM records WHERE {condition}").collect() for condition in filters)
    return [[row for batch in batches for row in batch.to_pylist(maps_as_pydicts="strict")] for batches in results]
