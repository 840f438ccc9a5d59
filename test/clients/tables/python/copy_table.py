"""Repeats a table's appends and schema changes with PyIceberg, to tell a reader's faults from ours."""

from pathlib import Path

from compare_metadata import MemoryCatalog
from pyiceberg.io.pyarrow import PyArrowFileIO
from pyiceberg.partitioning import PartitionSpec
from pyiceberg.table import Table
from pyiceberg.table.metadata import new_table_metadata
from read_pyiceberg import load


def copy(table, folder):
    """The topic must have one shard."""
    ours = load(table, "catalog")
    metadata = new_table_metadata(ours.schemas()[0], PartitionSpec(), ours.sort_order(), f"file://{folder}", {})
    theirs = Table(("topics", "copy"), metadata, folder, PyArrowFileIO(), MemoryCatalog("memory"))
    count = 0
    for snapshot in ours.snapshots():
        if rows := ours.scan(f"offset >= {count}", snapshot_id=snapshot.snapshot_id).to_arrow():
            theirs.update_schema().union_by_name(ours.schemas()[snapshot.schema_id]).commit()
            theirs.append(rows)
            count += len(rows)
    Path(folder, "metadata/v1.metadata.json").write_text(theirs.metadata.model_dump_json())
    Path(folder, "metadata/version-hint.text").write_text("1")
