/** The clients of `bench/protocols/many-partitions.ts`, in a separate process. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encodeBatch } from '@robustmq/core';
import type { Message } from '../../brokers/kafka/test/support/core-client.ts';
import { RawClient } from '../../brokers/kafka/test/support/raw-client.ts';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import type { LongestTurn } from '../support/turns.ts';

const { values: flags } = parseArgs({
  options: {
    partitions: { type: 'string', default: '10000' },
    topics: { type: 'string', default: '1000' },
    idle: { type: 'string', default: '12' },
    port: { type: 'string', default: '9092' },
    admin: { type: 'string', default: '9644' },
  },
});
const partitions = Number(flags.partitions);
const topics = Number(flags.topics);

/** Writes a record as soon as the previous one is acknowledged. */
class Producer {
  longestMs = 0;
  readonly #wire: KafkaWire;
  #running = true;
  #pendingWrite: Promise<void> = Promise.resolve();
  readonly #done: Promise<void>;

  constructor(wire: KafkaWire) {
    this.#wire = wire;
    this.#done = this.#run();
  }

  /** Resolves when the record in flight has been acknowledged and its wait is included in `longestMs`. */
  answered(): Promise<void> {
    return this.#pendingWrite;
  }

  async stop(): Promise<void> {
    this.#running = false;
    await this.#done;
  }

  async #run(): Promise<void> {
    while (this.#running) {
      this.#pendingWrite = this.#write();
      await this.#pendingWrite;
      await sleep(1);
    }
  }

  async #write(): Promise<void> {
    const began = performance.now();
    const record = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.from('v') }]);
    const { error } = await this.#wire.produce('other', 0, record);
    if (error !== 0) throw new Error(`the other producer got error ${error}`);
    this.longestMs = Math.max(this.longestMs, performance.now() - began);
  }
}

await runSteps(Number(flags.port), Number(flags.admin));

async function runSteps(port: number, admin: number): Promise<void> {
  const wire = await KafkaWire.open(port);
  const many = await RawClient.connect(port);
  const names = Array.from({ length: topics }, (_, i) => `topic-${i}`);
  const call = async (apiKey: number, version: number, message: Message): Promise<number> => {
    many.send(apiKey, version, message);
    return (await many.frame()).length;
  };
  const topic = (name: string, numPartitions: number) => ({
    name,
    numPartitions,
    replicationFactor: -1,
    assignments: [],
    configs: [],
  });
  const each = <T>(of: (partition: number) => T): T[] => Array.from({ length: partitions }, (_, i) => of(i));
  const offsets = {
    replicaId: -1,
    isolationLevel: 0,
    topics: [{ name: 'many', partitions: each((partitionIndex) => ({ partitionIndex, timestamp: -1 })) }],
  };
  const fetch = {
    maxWaitMs: 500,
    minBytes: 1,
    maxBytes: 50_000_000,
    isolationLevel: 0,
    forgottenTopicsData: [],
    topics: [
      {
        topic: 'many',
        partitions: each((partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: 1_000_000 })),
      },
    ],
  };
  const record = encodeBatch([{ timestamp: 1, key: null, value: Buffer.from('v') }]);
  const produce = {
    transactionalId: null,
    acks: -1,
    timeoutMs: 30_000,
    topicData: [{ name: 'many', partitionData: each((index) => ({ index, records: [record] })) }],
  };
  const commit = {
    groupId: 'many',
    generationIdOrMemberEpoch: -1,
    memberId: '',
    groupInstanceId: null,
    topics: [
      {
        name: 'many',
        partitions: each((partitionIndex) => ({ partitionIndex, committedOffset: 1, committedMetadata: '' })),
      },
    ],
  };
  const committed = { groupId: 'many', topics: [{ name: 'many', partitionIndexes: each((index) => index) }] };
  const beginning = [{ name: 'many', partitions: each((partitionIndex) => ({ partitionIndex, offset: -1 })) }];
  const more = { topics: [{ name: 'more', count: partitions, assignments: null }], timeoutMs: 30_000 };
  const http = async (path: string) =>
    (await (await globalThis.fetch(`http://127.0.0.1:${admin}${path}`)).text()).length;

  await wire.createTopic('other', 1);
  await call(19, 2, { topics: [topic('many', partitions)], timeoutMs: 30_000, validateOnly: false });
  await wire.createTopic('more', 1);
  const producer = new Producer(wire);
  const steps: [string, () => Promise<unknown>][] = [
    ['no other requests', () => sleep(2000)],
    ['Metadata of many partitions', () => call(3, 9, { topics: [{ name: 'many' }] })],
    ['the same again', () => call(3, 9, { topics: [{ name: 'many' }] })],
    ['ListOffsets of all of them', () => call(2, 5, offsets)],
    ['the same again', () => call(2, 5, offsets)],
    ['Fetch of all, empty', () => call(1, 11, fetch)],
    ['Produce to all', () => call(0, 8, produce)],
    ['the same again', () => call(0, 8, produce)],
    ['Fetch of all', () => call(1, 11, fetch)],
    ['OffsetCommit of all', () => call(8, 7, commit)],
    ['OffsetFetch of all', () => call(9, 5, committed)],
    ['DescribeLogDirs of all', () => call(35, 1, { topics: [{ topic: 'many', partitions: each((index) => index) }] })],
    ['DeleteRecords of all', () => call(21, 1, { topics: beginning, timeoutMs: 30_000 })],
    ['CreatePartitions, same count', () => call(37, 1, { ...more, validateOnly: false })],
    [`idle for ${flags.idle} s`, () => sleep(Number(flags.idle) * 1000)],
    ['/metrics', () => http('/metrics')],
    ['/readyz', () => http('/readyz')],
    [
      'CreateTopics of many topics',
      () => call(19, 2, { topics: names.map((name) => topic(name, 10)), timeoutMs: 30_000, validateOnly: false }),
    ],
    ['Metadata of all topics', () => call(3, 9, { topics: null })],
    ['Metadata of many topics by name', () => call(3, 9, { topics: names.map((name) => ({ name })) })],
    ['DeleteTopics of all', () => call(20, 3, { topicNames: [...names, 'many', 'more'], timeoutMs: 30_000 })],
    [`idle for ${flags.idle} s`, () => sleep(Number(flags.idle) * 1000)],
  ];
  console.log(
    `${''.padEnd(34)}    took    another producer's longest wait    longest turn (CPU)    without garbage collection`,
  );
  for (const [name, run] of steps) {
    await longestTurn();
    producer.longestMs = 0;
    const began = performance.now();
    await run();
    const took = performance.now() - began;
    await producer.answered();
    const { all, work } = await longestTurn();
    console.log(
      `${name.padEnd(34)}${ms(took)}${ms(producer.longestMs).padStart(35)}${ms(all).padStart(22)}${ms(work).padStart(30)}`,
    );
  }
  await producer.stop();
  many.close();
  wire.close();
  process.disconnect();
}

/** The node's longest event loop turn since the last call. */
async function longestTurn(): Promise<LongestTurn> {
  process.send?.('turn');
  const [longest] = await once(process, 'message');
  return longest as LongestTurn; // the parent process sends no other message
}

function ms(value: number): string {
  return `${value.toFixed(1).padStart(9)} ms`;
}
