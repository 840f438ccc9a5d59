import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
)


class Confluent:
    def __init__(self, broker, *login):
        self.got = []
        self.copier = None
        self.to = {"bootstrap.servers": broker}
        if login:
            names = ["sasl.mechanism", "sasl.username", "sasl.password", "ssl.ca.location"]
            self.to |= {"security.protocol": "SASL_SSL"} | dict(zip(names, login, strict=True))
        self.admin = AdminClient(self.to)

    def create(self, topic, partitions):
        wait(self.admin.create_topics([NewTopic(topic, partitions)]))

    def topics(self):
        return list(self.admin.list_topics().topics)

    def produce(self, topic, values, codec, idempotent):
        failed = []
        settings = {"acks": "all", "compression.type": codec, "enable.idempotence": idempotent}
        # with a wrong password it tries on
        settings["error_cb"] = lambda error: error.code() == KafkaError._AUTHENTICATION and failed.append(error.str())
        producer = Producer(self.to | settings)
        for value in values:
            producer.produce(topic, value, on_delivery=lambda error, _: error and failed.append(str(error)))
        while len(producer) > 0 and not failed:
            producer.flush(0.1)
        if failed:
            producer.purge()
            raise RuntimeError(failed[0])

    def transact(self, topic, values):
        producer = Producer(self.to | {"transactional.id": topic})
        producer.init_transactions()
        for value in values:
            producer.begin_transaction()
            producer.produce(topic, value)
            producer.flush()
            end = producer.abort_transaction if value == "aborted" else producer.commit_transaction
            end()

    def join(
        self, group, topic, protocol="classic", regex=False, strategy=None, copy_to=None, transactional_id=None, rack=""
    ):
        # it commits by itself, now and then and when it leaves
        settings = {"group.id": group, "auto.offset.reset": "earliest", "group.protocol": protocol}
        if protocol == "classic":
            settings["heartbeat.interval.ms"] = 500
        if rack:
            settings["client.rack"] = rack
            settings["topic.metadata.refresh.interval.ms"] = 3000
        if strategy:
            settings["partition.assignment.strategy"] = strategy
        if copy_to:
            settings["enable.auto.commit"] = False
            self.copy_to = copy_to
            self.copier = Producer(self.to | {"transactional.id": transactional_id})
            self.copier.init_transactions()
        self.consumer = Consumer(self.to | settings)
        self.consumer.subscribe([f"^{topic}" if regex else topic])

    def read(self, count, ms):
        until = time.monotonic() + ms / 1000
        while len(self.got) < count and (left := until - time.monotonic()) > 0:
            message = self.consumer.poll(left)
            if message and message.error():
                raise RuntimeError(message.error().str())
            if message and (self.copier is None or self.copy(message)):
                self.got.append(self.describe(message))
        values, self.got = self.got, []
        return values

    def describe(self, message):
        return message.value().decode()

    def copy(self, message):
        """Copies a record and commits its offset in one transaction. After an abort, the record is read again."""
        topic, partition, offset = message.topic(), message.partition(), message.offset()
        self.copier.begin_transaction()
        try:
            self.copier.produce(self.copy_to, message.value())
            position = TopicPartition(topic, partition, offset + 1)
            self.copier.send_offsets_to_transaction([position], self.consumer.consumer_group_metadata())
            self.copier.commit_transaction()
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            self.copier.abort_transaction()
            self.consumer.seek(TopicPartition(topic, partition, offset))
            return False
        return True

    def leave(self):
        self.consumer.close()

    def alter(self, topic, name, value):
        entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource(ConfigResource.Type.TOPIC, topic, incremental_configs=[entry])
        wait(self.admin.incremental_alter_configs([resource]))

    def grow(self, topic, partitions):
        wait(self.admin.create_partitions([NewPartitions(topic, partitions)]))

    def trim(self, topic, before):
        wait(self.admin.delete_records([TopicPartition(topic, 0, before)]))

    def groups(self):
        return [group.group_id for group in self.admin.list_consumer_groups().result().valid]


def wait(futures):
    for future in futures.values():
        future.result()
