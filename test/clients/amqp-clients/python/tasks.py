"""A Celery application with its defaults. The broker is in CELERY_BROKER_URL, where Celery looks for it."""

import os
import signal

from celery import Celery

app = Celery("tasks", backend="rpc://")


@app.task
def add(a, b):
    return a + b


@app.task(bind=True, default_retry_delay=0.1)
def third_time_lucky(task):
    if task.request.retries < 2:
        raise task.retry()
    return task.request.retries


@app.task
def fail():
    raise ValueError("as asked")


@app.task(bind=True, acks_late=True, reject_on_worker_lost=True)
def survive(task):
    if not task.request.delivery_info["redelivered"]:
        os.kill(os.getpid(), signal.SIGKILL)
    return "redelivered"
