import atexit
import os
import subprocess
import sys

from celery import chain, group

import tasks

WITHIN_S = 60


def start_worker(url):
    os.environ["CELERY_BROKER_URL"] = url
    words = ["-m", "celery", "-A", "tasks", "worker", "--concurrency=2", "--hostname=worker@test", "--task-events"]
    worker = subprocess.Popen([sys.executable, *words], cwd=os.path.dirname(__file__), stdout=sys.stderr)
    atexit.register(lambda: (worker.terminate(), worker.wait()))


def results(_):
    return [
        tasks.add.delay(1, 2).get(WITHIN_S),
        chain(tasks.add.s(1, 1), tasks.add.s(10))().get(WITHIN_S),
        group(tasks.add.s(n, n) for n in range(5))().get(WITHIN_S),
    ]


def retries(_):
    return [tasks.third_time_lucky.delay().get(WITHIN_S), repr(tasks.fail.delay().get(WITHIN_S, propagate=False))]


def waiting_tasks(_):
    # more than the worker's prefetch of 8, which it raises for each of them
    for n in range(12):
        tasks.add.apply_async((n, n), countdown=600)
    return tasks.add.delay(2, 3).get(WITHIN_S)


def lost_process(_):
    return tasks.survive.delay().get(WITHIN_S)


def ping(_):
    return tasks.app.control.ping(["worker@test"], timeout=WITHIN_S)
