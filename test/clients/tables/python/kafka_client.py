"""Writes and reads topics with librdkafka."""

import functools
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

TIMEOUT_S = 120


def produce(brokers, topic, records, codec="none", transaction=None):
    """`transaction` is commit, abort, or open to leave it for end_transaction."""
    producer = producer_for(brokers, codec, transaction is not None)
    if transaction:
        producer.begin_transaction()
    outcomes = []
    for record in records:
        producer.produce(
            topic,
            partition=record.get("shard", 0),
            timestamp=record.get("timestamp", 0),
            key=to_bytes(record.get("key")),
            value=to_bytes(record["value"]),
            headers=[(header["key"], to_bytes(header["value"])) for header in record.get("headers", [])],
            on_delivery=lambda error, _: outcomes.append(error),
        )
    if producer.flush(TIMEOUT_S) > 0 or any(outcomes):
        raise RuntimeError(f"not all records were acknowledged: {set(outcomes)}")
    if transaction in ("commit", "abort"):
        end_transaction(brokers, transaction, codec)


def end_transaction(brokers, outcome, codec="none"):
    getattr(producer_for(brokers, codec, True), f"{outcome}_transaction")(TIMEOUT_S)


def consume(brokers, topic):
    consumer = Consumer(
        {
            "bootstrap.servers": brokers,
            "group.id": "tables",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "fetch.wait.max.ms": 10,
            "isolation.level": "read_committed",
        }
    )
    unread = set(consumer.list_topics(topic, TIMEOUT_S).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, shard, 0) for shard in unread])
    rows = []
    deadline = time.monotonic() + TIMEOUT_S
    while unread:
        message = consumer.poll(max(0, deadline - time.monotonic()))
        if message is None:
            raise TimeoutError(f"shards {unread} were not read to their ends")
        if not message.error():
            rows.append(row_of(message))
        elif message.error().code() == KafkaError._PARTITION_EOF:
            unread.discard(message.partition())
        else:
            raise KafkaException(message.error())
    consumer.close()
    return rows


@functools.cache
def producer_for(brokers, codec, is_transactional):
    settings = {
        "bootstrap.servers": brokers,
        "compression.type": codec,
        "enable.idempotence": True,
        # with the defaults, the client needs minutes to give up on a paused node
        "socket.timeout.ms": 3000,
        "socket.connection.setup.timeout.ms": 3000,
        "topic.metadata.refresh.interval.ms": 1000,
        # otherwise that refresh creates a topic again that a test has just deleted
        "allow.auto.create.topics": False,
        "metadata.max.age.ms": 300_000,
        "reconnect.backoff.max.ms": 500,
    }
    if not is_transactional:
        return Producer(settings)
    producer = Producer({**settings, "transactional.id": f"tables-{codec}", "transaction.timeout.ms": 300_000})
    producer.init_transactions(TIMEOUT_S)
    return producer


def to_bytes(text):
    return None if text is None else text.encode("latin1")


def row_of(message):
    return {
        "shard": message.partition(),
        "offset": message.offset(),
        "timestamp": message.timestamp()[1],
        "key": message.key(),
        "value": message.value(),
        "headers": [{"key": key, "value": value} for key, value in message.headers() or []],
    }
