from functools import cached_property

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import ConfigResource, ConfigResourceType


class KafkaPython:
    def __init__(self, broker, *login):
        self.got = []
        self.to = {"bootstrap_servers": broker}
        if login:
            names = ["sasl_mechanism", "sasl_plain_username", "sasl_plain_password", "ssl_cafile"]
            # it tries on with a wrong password, too
            self.to |= {"security_protocol": "SASL_SSL", "bootstrap_timeout_ms": 15_000} | dict(
                zip(names, login, strict=True)
            )

    @cached_property
    def admin(self):
        return KafkaAdminClient(**self.to)

    def create(self, topic, partitions):
        self.admin.create_topics({topic: {"num_partitions": partitions}})

    def topics(self):
        return self.admin.list_topics()

    def produce(self, topic, values, codec, idempotent):
        settings = {"compression_type": None if codec == "none" else codec, "enable_idempotence": idempotent}
        producer = KafkaProducer(**self.to, acks="all", **settings)
        for sent in [producer.send(topic, value.encode()) for value in values]:
            sent.get(timeout=60)
        producer.close()

    def transact(self, topic, values):
        producer = KafkaProducer(**self.to, transactional_id=topic)
        producer.init_transactions()
        for value in values:
            producer.begin_transaction()
            producer.send(topic, value.encode())
            producer.flush()
            end = producer.abort_transaction if value == "aborted" else producer.commit_transaction
            end()
        producer.close()

    def join(self, group, topic):
        settings = {"group_id": group, "auto_offset_reset": "earliest", "heartbeat_interval_ms": 500}
        settings["isolation_level"] = "read_committed"
        self.consumer = KafkaConsumer(topic, **self.to, enable_auto_commit=False, **settings)

    def read(self, count, ms):
        got = self.consumer.poll(timeout_ms=ms, max_records=count)
        self.got += [record.value.decode() for records in got.values() for record in records]
        if got:
            self.consumer.commit()
        values, self.got = self.got, []
        return values

    def leave(self):
        self.consumer.close()

    def alter(self, topic, name, value):
        self.admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, {name: value})])

    def grow(self, topic, partitions):
        self.admin.create_partitions({topic: partitions})

    def trim(self, topic, before):
        self.admin.delete_records({TopicPartition(topic, 0): before})

    def groups(self):
        return [group["group_id"] for group in self.admin.list_groups()]
