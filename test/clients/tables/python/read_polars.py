"""Reads a table with Polars. `table` is a TableAddress of python-clients.ts."""

import ast
import datetime
import functools
import operator

import polars
from read_pyiceberg import load

COMPARISONS = {"=": operator.eq, "<": operator.lt, ">=": operator.ge}


def offsets(table, way, filters):
    return scan(table, way, filters, "offset")


def scan(table, way, filters, columns="*"):
    records = polars.scan_iceberg(load(table, way))
    frames = (records.filter(map(expression_of, condition.split(" AND "))) for condition in filters)
    return [frame.select(columns).collect().to_arrow().to_pylist(maps_as_pydicts="strict") for frame in frames]


def expression_of(condition):
    """Parses what `sqlOf` in rows.ts writes."""
    if condition == "true":
        return polars.lit(True)
    path, comparison, literal = condition.split(" ", 2)
    name, *fields = path.strip('"').split(".")
    column = functools.reduce(lambda struct, field: struct.struct.field(field), fields, polars.col(name))
    if comparison == "IS":
        return column.is_null() if literal == "NULL" else column.is_not_null()
    value = ast.literal_eval(literal)
    return COMPARISONS[comparison](column, datetime.datetime.fromisoformat(value) if name == "timestamp" else value)
