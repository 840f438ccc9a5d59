import datetime
import decimal
import itertools

import pika


def work_queue(url):
    with connect(url) as connection:
        channel = connection.channel()
        channel.queue_declare("pika-work", durable=True)
        channel.confirm_delivery()
        for body in "abc":
            channel.basic_publish("", "pika-work", body, pika.BasicProperties(delivery_mode=2))
        channel.basic_qos(prefetch_count=1)
        got = []
        for method, _, body in itertools.islice(channel.consume("pika-work"), 4):
            got.append([body.decode(), method.redelivered])
            if body == b"b" and not method.redelivered:
                channel.basic_nack(method.delivery_tag)
            else:
                channel.basic_ack(method.delivery_tag)
        channel.cancel()
        return got


def headers(url):
    sent = {
        "text": "ü",
        "bytes": b"\x00\xff",
        "long": 2**62,
        "decimal": decimal.Decimal("1.25"),
        "time": datetime.datetime(2020, 1, 2, tzinfo=datetime.UTC),
        "nested": {"list": [1, None, True]},
    }
    with connect(url) as connection:
        channel = connection.channel()
        channel.queue_declare("pika-headers", durable=True)
        channel.confirm_delivery()
        channel.basic_publish("", "pika-headers", "", pika.BasicProperties(headers=sent))
        got = channel.basic_get("pika-headers", auto_ack=True)[1].headers
        got["time"] = got["time"].replace(tzinfo=datetime.UTC)
        return [name for name in sent | got if sent.get(name) != got.get(name)]


def refusals(url):
    with connect(url) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("pika-full", durable=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        return [
            outcome(lambda: channel.basic_publish("", "pika-missing", "a", mandatory=True)),
            outcome(lambda: channel.basic_publish("", "pika-full", "a")),
            outcome(lambda: channel.basic_publish("", "pika-full", "b")),
            outcome(lambda: channel.queue_declare("pika-missing", passive=True)),
            outcome(connection.channel),
        ]


def transaction(url):
    with connect(url) as connection:
        channel = connection.channel()
        queue = channel.queue_declare("", exclusive=True).method.queue
        channel.queue_bind(queue, "amq.topic", "pika.#")
        channel.tx_select()
        for body, end in [("a", channel.tx_rollback), ("b", channel.tx_commit)]:
            channel.basic_publish("amq.topic", "pika.tx", body)
            end()
        return next(channel.consume(queue, auto_ack=True))[2].decode()


def connect(url):
    return pika.BlockingConnection(pika.URLParameters(url))


def outcome(call):
    try:
        call()
    except pika.exceptions.AMQPError as error:
        return type(error).__name__
    return "ok"
