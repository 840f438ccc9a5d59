"""Plans scans with Iceberg's Java library."""

import json
import subprocess
import sys
from pathlib import Path

PROGRAM = Path(__file__).parent.parent / "java/PlanScans.java"


def planned_rows(metadata, shards):
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{sys.prefix}/jars/*"]
    return json.loads(subprocess.check_output([*java, PROGRAM, metadata, *map(str, shards)]))
