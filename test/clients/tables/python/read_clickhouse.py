"""Reads a table's folder with ClickHouse. `table` is a TableAddress of python-clients.ts."""

import functools
import re

import pyarrow
from chdb import session

DB = session.Session()
DB.query("SET max_threads = 1")


def scan(table, way, filters):
    return [with_bytes(select(table, way, "*", condition)) for condition in filters]


def offsets(table, way, filters):
    return [select(table, way, '"offset"', condition) for condition in filters]


@functools.cache
def attach(folder):
    name = re.sub(r"\W", "_", folder)
    DB.query(f"CREATE TABLE {name} ENGINE = IcebergLocal('{folder}')")
    return name


def select(table, way, columns, condition):
    source = attach(table["location"]) if way == "attached" else f"icebergLocal('{table['location']}')"
    result = DB.query(f"SELECT {columns} FROM {source} WHERE {condition.replace('+00:00', '')}", "Arrow").bytes()
    return pyarrow.ipc.open_file(result).read_all().to_pylist(maps_as_pydicts="strict") if result else []


def with_bytes(rows):
    """ClickHouse has one type for bytes and text."""
    for row in rows:
        for holder, name in [(row, "key"), (row, "value"), *((header, "value") for header in row["headers"])]:
            holder[name] = holder[name] and holder[name].encode()
    return rows
