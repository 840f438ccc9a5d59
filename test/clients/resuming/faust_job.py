"""Counts the records of `events` in a Faust table. jobs.ts has the protocol.

Faust prints terminal codes, so each line of ours begins with a line break.
"""

import os
import subprocess
import sys

import faust


def work(broker, folder):
    app = faust.App(
        "faust",
        broker=f"kafka://{broker}",
        datadir=folder,
        web_enabled=False,
        topic_partitions=2,
        broker_commit_interval=0.5,
        stream_recovery_delay=0,
        worker_redirect_stdouts=False,
    )
    counts = app.Table("counts", default=int)

    @app.agent(app.topic("events", value_serializer="raw"))
    async def count(values):
        async for value in values:
            counts["all"] += 1
            print(f"\n{value.decode()}", flush=True)

    faust.Worker(app, loglevel="warning", quiet=True, redirect_stdouts=False).execute_from_commandline()


if len(sys.argv) > 1:
    work(*sys.argv[1:])
else:
    # an app runs only once in a process
    for line in sys.stdin:
        with subprocess.Popen([sys.executable, os.path.abspath(__file__), *line.split()]) as worker:
            if sys.stdin.readline():
                worker.terminate()
            else:
                worker.kill()
        print("\nstopped", flush=True)
