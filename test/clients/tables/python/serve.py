"""Answers each line of JSON on standard input with one on standard output. Bytes are sent as Latin-1 text."""

import datetime
import decimal
import importlib
import json
import sys
import traceback

EPOCH = datetime.datetime.fromtimestamp(0, datetime.UTC)


def to_json(value):
    if isinstance(value, (bytes, bytearray)):
        return value.decode("latin1")
    if isinstance(value, datetime.datetime):
        return (value.astimezone(datetime.UTC) - EPOCH) / datetime.timedelta(milliseconds=1)
    if isinstance(value, (datetime.date, decimal.Decimal)):
        return str(value)
    raise TypeError(f"unexpected value: {value!r}")


for line in sys.stdin:
    module, function, arguments = json.loads(line)
    try:
        result = getattr(importlib.import_module(module), function)(**arguments)
        print(json.dumps({"result": result}, default=to_json), flush=True)
    except Exception:  # noqa: BLE001 (the test that made the call reports it)
        print(json.dumps({"error": traceback.format_exc()}), flush=True)
