"""Steps for ../amqp-clients/python/main.py, with Qpid Proton's blocking API."""

import uuid
from contextlib import closing

from proton import Delivery, Described, Message, char, decimal64, symbol, timestamp, ulong
from proton.reactor import AtMostOnce, Copy, Filter, Selector
from proton.utils import BlockingConnection, LinkDetached, SyncRequestResponse


def connect(url):
    return closing(BlockingConnection(url, timeout=30, allowed_mechs="ANONYMOUS"))


def values(url):
    simple = [uuid.UUID(int=1), char("é"), decimal64(5), timestamp(-1), ulong(2**64 - 1), symbol("s"), None]
    properties = {str(at): value for at, value in enumerate(simple)}
    with connect(url) as connection:
        sender = connection.create_sender("proton-values")
        receiver = connection.create_receiver("proton-values", options=AtMostOnce())
        same = []
        for body in [simple, {"k": [1]}, "large" * 500_000, None]:
            sender.send(Message(body, properties=properties, annotations={symbol("x-opt-all"): simple}))
            got = receiver.receive()
            same.append((got.body, got.properties, got.annotations["x-opt-all"]) == (body, properties, simple))
        return same


def outcomes(url):
    with connect(url) as connection:
        connection.create_sender("/queues/work").send(Message("job"))
        receiver = connection.create_receiver("/queues/work")
        counts = []
        for state in [Delivery.RELEASED, Delivery.MODIFIED, Delivery.REJECTED]:
            counts.append(receiver.receive().delivery_count)
            if state == Delivery.MODIFIED:
                outcome = receiver.fetcher.unsettled[0].local
                outcome.failed = True
                outcome.annotations = {symbol("x-opt-why"): "busy"}
            receiver.settle(state)
        annotations = connection.create_receiver("/queues/dead").receive().annotations
        (death,) = annotations["x-opt-deaths"]
        return [counts, annotations["x-opt-why"], death["reason"], list(death["routing-keys"])]


def request(url):
    with connect(url) as connection:
        reply = SyncRequestResponse(connection, "/queues/service").call(Message(b"ping", inferred=True))
        return bytes(reply.body).decode()


def stream(url):
    with connect(url) as connection:
        sender = connection.create_sender("/queues/log")
        for body in "abc":
            sender.send(Message(body))
        start = Filter({symbol("start"): Described(symbol("rabbitmq:stream-offset-spec"), ulong(1))})
        return connection.create_receiver("/queues/log", options=[start, Copy()]).receive().body


def refusals(url):
    conditions = []
    for address, option in [("work", Selector("a = 1")), ("work", Copy()), ("/queues/missing", None)]:
        with connect(url) as connection:
            try:
                connection.create_receiver(address, options=option)
            except LinkDetached as error:
                conditions.append(error.condition)
    return conditions
