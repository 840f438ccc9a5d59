"""Reads a table with DuckDB. `table` is a TableAddress of python-clients.ts."""

import duckdb


def scan(table, way, filters):
    return query(table, way, [f"FROM records WHERE {condition}" for condition in filters])


def query(table, way, statements):
    """The statements see the table as `records`."""
    with duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1}) as db:
        db.sql("LOAD httpfs; LOAD avro; LOAD iceberg; SET enable_progress_bar = false")
        if s3 := table.get("s3"):
            db.execute(
                "CREATE SECRET (TYPE s3, KEY_ID ?, SECRET ?, REGION ?, ENDPOINT ?, URL_STYLE 'path', USE_SSL false)",
                [s3["accessKeyId"], s3["secretAccessKey"], s3["region"], s3["endpoint"].removeprefix("http://")],
            )
        source = f"iceberg_scan('{table['location']}')" if way == "folder" else attach(db, table)
        db.sql(f"CREATE VIEW records AS FROM {source}")
        return [db.sql(sql).to_arrow_table().to_pylist(maps_as_pydicts="strict") for sql in statements]


def attach(db, table):
    # by default, DuckDB expects the bucket's keys from the catalog and ignores its own
    options = "AUTHORIZATION_TYPE 'none', ACCESS_DELEGATION_MODE 'none'"
    if login := table.get("login"):
        basic = f"'Basic ' || base64(encode('{login['username']}:{login['password']}'))"
        options += f", EXTRA_HTTP_HEADERS MAP {{'Authorization': {basic}}}"
    db.sql(f"ATTACH '' AS robust (TYPE iceberg, ENDPOINT '{table['catalog']}', {options})")
    return f'robust.topics."{table["topic"]}"'
