"""Reads a table with PyIceberg. `table` is a TableAddress of python-clients.ts."""

from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.table import StaticTable


def scan(table, way, filters):
    loaded = load(table, way)
    return [loaded.scan(condition).to_arrow().to_pylist(maps_as_pydicts="strict") for condition in filters]


def offsets(table, way, filters):
    loaded = load(table, way)
    return [loaded.scan(condition, ("offset",)).to_arrow().to_pylist() for condition in filters]


def planned_files(table, condition):
    return [task.file.file_path for task in load(table, "catalog").scan(condition).plan_files()]


def planned_rows(metadata, shards):
    """For each snapshot: its id, the rows of all its files, and those of the files that may hold each shard."""
    loaded = StaticTable.from_metadata(metadata)
    conditions = ["true", *(f"shard = {shard}" for shard in shards)]

    def rows(snapshot, condition):
        return sum(task.file.record_count for task in loaded.scan(condition, snapshot_id=snapshot).plan_files())

    return [[each.snapshot_id, *(rows(each.snapshot_id, one) for one in conditions)] for each in loaded.snapshots()]


def is_hint_current(table):
    return load(table, "catalog").metadata_location.endswith(load(table, "folder").metadata_location)


def has_one_schema(table):
    """Whether all files were added with the current schema, as far as the unexpired snapshots tell."""
    loaded = load(table, "folder")
    earlier = [each.sequence_number for each in loaded.snapshots() if each.schema_id != loaded.schema().schema_id]
    manifests = loaded.current_snapshot().manifests(loaded.io)
    return all(each.min_sequence_number > max(earlier, default=0) for each in manifests)


def load(table, way):
    properties = {}
    if s3 := table.get("s3"):
        properties = {
            "s3.endpoint": s3["endpoint"],
            "s3.region": s3["region"],
            "s3.resolve-region": "false",
            "s3.access-key-id": s3["accessKeyId"],
            "s3.secret-access-key": s3["secretAccessKey"],
        }
    if azure := table.get("azure"):
        properties = {"adls.connection-string": azure}
    if way == "folder":
        return StaticTable.from_metadata(table["location"], properties)
    if login := table.get("login"):
        properties["auth"] = {"type": "basic", "basic": login}
    return RestCatalog("robust", uri=table["catalog"], **properties).load_table(("topics", table["topic"]))
