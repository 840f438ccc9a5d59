from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.errors import for_code
from aiokafka.helpers import create_ssl_context


class AioKafka:
    def __init__(self, broker, *login):
        self.got = []
        self.to = {"bootstrap_servers": broker}
        if login:
            mechanism, user, password, authority = login
            self.to |= {"security_protocol": "SASL_SSL", "ssl_context": create_ssl_context(cafile=authority)}
            self.to |= {"sasl_mechanism": mechanism, "sasl_plain_username": user, "sasl_plain_password": password}

    async def create(self, topic, partitions):
        async with self.admin() as admin:
            response = await admin.create_topics([NewTopic(topic, partitions, 1)])
        check(error[1] for error in response.topic_errors)

    async def topics(self):
        async with self.admin() as admin:
            return await admin.list_topics()

    async def produce(self, topic, values, codec, idempotent):
        settings = {"compression_type": None if codec == "none" else codec, "enable_idempotence": idempotent}
        async with AIOKafkaProducer(**self.to, acks="all", **settings) as producer:
            for sent in [await producer.send(topic, value.encode()) for value in values]:
                await sent

    async def transact(self, topic, values):
        async with AIOKafkaProducer(**self.to, transactional_id=topic) as producer:
            for value in values:
                await producer.begin_transaction()
                await producer.send_and_wait(topic, value.encode())
                await (producer.abort_transaction() if value == "aborted" else producer.commit_transaction())

    async def join(self, group, topic):
        settings = {"group_id": group, "auto_offset_reset": "earliest", "heartbeat_interval_ms": 500}
        settings["isolation_level"] = "read_committed"
        self.consumer = AIOKafkaConsumer(topic, **self.to, enable_auto_commit=False, **settings)
        await self.consumer.start()

    async def read(self, count, ms):
        got = await self.consumer.getmany(timeout_ms=ms, max_records=count)
        self.got += [record.value.decode() for records in got.values() for record in records]
        if got:
            await self.consumer.commit()
        values, self.got = self.got, []
        return values

    async def leave(self):
        await self.consumer.stop()

    async def alter(self, topic, name, value):
        async with self.admin() as admin:
            responses = await admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, {name: value})])
        check(resource[0] for response in responses for resource in response.resources)

    async def grow(self, topic, partitions):
        async with self.admin() as admin:
            await admin.create_partitions({topic: NewPartitions(partitions)})

    async def trim(self, topic, before):
        async with self.admin() as admin:
            await admin.delete_records({TopicPartition(topic, 0): RecordsToDelete(before)})

    async def groups(self):
        async with self.admin() as admin:
            return [group[0] for group in await admin.list_consumer_groups()]

    def admin(self):
        return Admin(**self.to)


class Admin(AIOKafkaAdminClient):
    async def __aenter__(self):
        await self.start()
        return self

    async def __aexit__(self, *_):
        await self.close()


def check(codes):
    for code in codes:
        if code:
            raise for_code(code)
