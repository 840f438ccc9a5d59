"""Reads one step a line, and answers each with a line: see ../../kafka-clients/program.ts. A step is a function of with_CLIENT.py."""

import importlib
import json
import sys
import traceback

client, url = sys.argv[1:]
steps = importlib.import_module(f"with_{client}")
for line in sys.stdin:
    words = json.loads(line)
    try:
        answer = {"ok": getattr(steps, words.pop("step"))(url, **words)}
    except Exception:  # noqa: BLE001 the test is told
        answer = {"error": traceback.format_exc()}
    print(json.dumps(answer), flush=True)
