"""Writes a table's rows again with PyIceberg, and describes the metadata of both tables."""

import json
import tempfile

from pyiceberg.catalog.noop import NoopCatalog
from pyiceberg.io.pyarrow import PyArrowFileIO
from pyiceberg.partitioning import PartitionSpec
from pyiceberg.table import CommitTableResponse, Table
from pyiceberg.table.metadata import new_table_metadata
from pyiceberg.table.update import update_table_metadata
from read_pyiceberg import load


class MemoryCatalog(NoopCatalog):
    def commit_table(self, table, requirements, updates):
        metadata = update_table_metadata(table.metadata, updates)
        return CommitTableResponse(metadata=metadata, metadata_location=table.metadata_location)


def describe_both(table):
    """Repeats each append and each deletion of all rows. The copy has no partitions, so use rows of one day."""
    ours = load(table, "catalog")
    with tempfile.TemporaryDirectory() as folder:
        metadata = new_table_metadata(ours.schema(), PartitionSpec(), ours.sort_order(), folder, {})
        theirs = Table(("topics", "copy"), metadata, folder, PyArrowFileIO(), MemoryCatalog("memory"))
        count = 0
        for snapshot in ours.snapshots():
            if snapshot.summary.operation.value == "delete":
                theirs.delete()
                continue
            rows = ours.scan(f"offset >= {count}", snapshot_id=snapshot.snapshot_id).to_arrow()
            theirs.append(rows)
            count += len(rows)
        return [[describe(each, snapshot) for snapshot in each.snapshots()] for each in (ours, theirs)]


def describe(table, snapshot):
    """Replaces the random ids with sequence numbers, and the sizes with whether they are zero."""
    numbers = {each.snapshot_id: each.sequence_number for each in table.snapshots()}
    fields = json.loads(snapshot.model_dump_json())
    manifests = snapshot.manifests(table.io)
    entries = [entry for each in manifests for entry in each.fetch_manifest_entry(table.io, discard_deleted=False)]
    counts = [f"{status}_{unit}_count" for status in ("added", "existing", "deleted") for unit in ("files", "rows")]
    return {
        "fields": sorted(fields),
        "sequence": snapshot.sequence_number,
        "parent": numbers.get(snapshot.parent_snapshot_id),
        "summary": {key: value == "0" if key.endswith("size") else value for key, value in fields["summary"].items()},
        "manifests": {name: sum(getattr(each, name) for each in manifests) for name in counts},
        "entries": {entry.sequence_number: describe_entry(table.schema(), entry, numbers) for entry in entries},
    }


def describe_entry(schema, entry, numbers):
    file = entry.data_file
    bounded = [schema.find_field(name).field_id for name in ("shard", "offset", "timestamp")]
    return {
        "status": entry.status,
        "snapshot": numbers[entry.snapshot_id],
        "fileSequence": entry.file_sequence_number,
        "content": file.content,
        "format": file.file_format,
        "rows": file.record_count,
        "values": {schema.find_column_name(key): count for key, count in file.value_counts.items()},
        "nulls": {schema.find_column_name(key): count for key, count in file.null_value_counts.items()},
        "lower": [file.lower_bounds[key] for key in bounded],
        "upper": [file.upper_bounds[key] for key in bounded],
    }
