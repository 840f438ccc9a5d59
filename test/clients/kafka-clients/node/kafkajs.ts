import kafkajs, { type Admin, type Consumer, type SASLOptions } from 'kafkajs';
import type { Login } from './main.ts';

const { CompressionTypes, ConfigResourceTypes, Kafka, logLevel } = kafkajs;

export class KafkaJs {
  readonly got: string[] = [];
  readonly #kafka: kafkajs.Kafka;
  readonly #admin: Admin;
  #consumer: Consumer | undefined;

  constructor(broker: string, login?: Login) {
    const secured = login && { ssl: { ca: login.ca }, sasl: saslOf(login) };
    this.#kafka = new Kafka({ brokers: [broker], logLevel: logLevel.WARN, ...secured });
    this.#admin = this.#kafka.admin();
  }

  async create(topic: string, numPartitions: number): Promise<void> {
    // Apache Kafka's brokers learn of a topic slightly later, which kafkajs treats as an error
    await this.#admin.createTopics({ waitForLeaders: false, topics: [{ topic, numPartitions }] });
  }

  topics(): Promise<string[]> {
    return this.#admin.listTopics();
  }

  async produce(topic: string, values: readonly string[], codec: string, idempotent: boolean): Promise<void> {
    const producer = this.#kafka.producer({ idempotent });
    const compression = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP }[codec];
    try {
      await producer.connect();
      await producer.send({ topic, acks: -1, compression, messages: values.map((value) => ({ value })) });
    } finally {
      await producer.disconnect();
    }
  }

  async transact(topic: string, values: readonly string[]): Promise<void> {
    const producer = this.#kafka.producer({ transactionalId: topic, idempotent: true });
    await producer.connect();
    for (const value of values) {
      const transaction = await producer.transaction();
      await transaction.send({ topic, messages: [{ value }] });
      await (value === 'aborted' ? transaction.abort() : transaction.commit());
    }
    await producer.disconnect();
  }

  /** kafkajs automatically commits the records that `eachMessage` has finished. */
  async join(groupId: string, topic: string): Promise<void> {
    // kafkajs sends heartbeats and leaves only between fetches
    this.#consumer = this.#kafka.consumer({ groupId, heartbeatInterval: 500, maxWaitTimeInMs: 500 });
    await this.#consumer.connect();
    await this.#consumer.subscribe({ topic, fromBeginning: true });
    await this.#consumer.run({
      eachMessage: async ({ message }) => {
        this.got.push(String(message.value));
      },
    });
  }

  async leave(): Promise<void> {
    await this.#consumer?.disconnect();
  }

  async alter(name: string, config: string, value: string): Promise<void> {
    const resource = { type: ConfigResourceTypes.TOPIC, name, configEntries: [{ name: config, value }] };
    await this.#admin.alterConfigs({ validateOnly: false, resources: [resource] });
  }

  async grow(topic: string, count: number): Promise<void> {
    await this.#admin.createPartitions({ topicPartitions: [{ topic, count }] });
  }

  async trim(topic: string, before: number): Promise<void> {
    // kafkajs looks for the leader only among the topics it already knows
    await this.#admin.fetchTopicOffsets(topic);
    await this.#admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: String(before) }] });
  }

  async groups(): Promise<string[]> {
    const { groups } = await this.#admin.listGroups();
    return groups.map(({ groupId }) => groupId);
  }

  async close(): Promise<void> {
    await this.#admin.disconnect();
  }
}

function saslOf({ mechanism, username, password }: Login): SASLOptions {
  return { mechanism: mechanism.toLowerCase() as 'plain', username, password };
}
