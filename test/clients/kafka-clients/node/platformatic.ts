import {
  Admin,
  type BaseOptions,
  type CompressionAlgorithmValue,
  ConfigResourceTypes,
  Consumer,
  Producer,
  type SASLMechanismValue,
} from '@platformatic/kafka';
import type { Login } from './main.ts';

const SET = 0;
/** Retries are a second apart. With the default of three, the stream can end before a failover does. */
const CONSUMER_RETRIES = 30;

export class Platformatic {
  readonly got: string[] = [];
  readonly #options: BaseOptions;
  readonly #admin: Admin;
  #consumer: Consumer | undefined;

  constructor(broker: string, login?: Login) {
    this.#options = { clientId: 'platformatic', bootstrapBrokers: [broker], ...(login && securityOf(login)) };
    this.#admin = new Admin(this.#options);
  }

  async create(topic: string, partitions: number): Promise<void> {
    await this.#admin.createTopics({ topics: [topic], partitions, replicas: 1 });
  }

  topics(): Promise<string[]> {
    return this.#admin.listTopics();
  }

  async produce(topic: string, values: readonly string[], codec: string, idempotent: boolean): Promise<void> {
    const compression = codec as CompressionAlgorithmValue;
    const producer = new Producer({ ...this.#options, acks: -1, compression, idempotent });
    try {
      await producer.send({ messages: values.map((value) => ({ topic, value: Buffer.from(value) })) });
    } finally {
      await producer.close();
    }
  }

  async transact(topic: string, values: readonly string[]): Promise<void> {
    const producer = new Producer({ ...this.#options, transactionalId: topic, idempotent: true });
    for (const value of values) {
      const transaction = await producer.beginTransaction();
      await transaction.send({ messages: [{ topic, value: Buffer.from(value) }] });
      await (value === 'aborted' ? transaction.abort() : transaction.commit());
    }
    await producer.close();
  }

  async join(groupId: string, topic: string): Promise<void> {
    const consumer = new Consumer({ ...this.#options, groupId, heartbeatInterval: 500, retries: CONSUMER_RETRIES });
    this.#consumer = consumer;
    const stream = await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' });
    stream.on('data', ({ value }) => this.got.push(String(value)));
    stream.on('error', (error) => console.error(error));
  }

  async leave(): Promise<void> {
    await this.#consumer?.close(true);
  }

  async alter(resourceName: string, name: string, value: string): Promise<void> {
    const configs = [{ name, value, configOperation: SET } as const];
    const resource = { resourceType: ConfigResourceTypes.TOPIC, resourceName, configs };
    await this.#admin.incrementalAlterConfigs({ resources: [resource] });
  }

  async grow(name: string, count: number): Promise<void> {
    await this.#admin.createPartitions({ topics: [{ name, count }] });
  }

  async trim(name: string, before: number): Promise<void> {
    const partitions = [{ partition: 0, offset: BigInt(before) }];
    await this.#admin.deleteRecords({ topics: [{ name, partitions }] });
  }

  async groups(): Promise<string[]> {
    return [...(await this.#admin.listGroups()).keys()];
  }

  async close(): Promise<void> {
    await this.#admin.close();
  }
}

function securityOf({ mechanism, username, password, ca }: Login): Pick<BaseOptions, 'tls' | 'sasl'> {
  return { tls: { ca }, sasl: { mechanism: mechanism as SASLMechanismValue, username, password } };
}
