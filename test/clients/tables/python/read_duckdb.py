"""Reads a table with DuckDB. `table` is a TableAddress of python-clients.ts."""

import duckdb

ATTACHED = {}


def offsets(table, way, filters):
    return scan(table, way, filters, '"offset"')


def scan(table, way, filters, columns="*"):
    statements = [f"SELECT {columns} FROM records WHERE {condition}" for condition in filters]
    if way != "attached":
        return query(table, way, statements)
    if table["topic"] not in ATTACHED:
        db = connect(table)
        ATTACHED[table["topic"]] = db, attach(db, table)
    return run(*ATTACHED[table["topic"]], statements)


def query(table, way, statements):
    """The statements see the table as `records`."""
    with connect(table) as db:
        return run(db, f"iceberg_scan('{table['location']}')" if way == "folder" else attach(db, table), statements)


def run(db, source, statements):
    db.sql(f"CREATE OR REPLACE VIEW records AS FROM {source}")
    return [db.sql(sql).to_arrow_table().to_pylist(maps_as_pydicts="strict") for sql in statements]


def connect(table):
    db = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
    db.sql("LOAD httpfs; LOAD avro; LOAD iceberg; SET enable_progress_bar = false")
    if s3 := table.get("s3"):
        db.execute(
            "CREATE SECRET (TYPE s3, KEY_ID ?, SECRET ?, REGION ?, ENDPOINT ?, URL_STYLE 'path', USE_SSL false)",
            [s3["accessKeyId"], s3["secretAccessKey"], s3["region"], s3["endpoint"].removeprefix("http://")],
        )
    return db


def attach(db, table):
    # by default, DuckDB expects the bucket's keys from the catalog and ignores its own
    options = "AUTHORIZATION_TYPE 'none', ACCESS_DELEGATION_MODE 'none'"
    if login := table.get("login"):
        basic = f"'Basic ' || base64(encode('{login['username']}:{login['password']}'))"
        options += f", EXTRA_HTTP_HEADERS MAP {{'Authorization': {basic}}}"
    db.sql(f"ATTACH '' AS robust (TYPE iceberg, ENDPOINT '{table['catalog']}', {options})")
    return f'robust.topics."{table["topic"]}"'
