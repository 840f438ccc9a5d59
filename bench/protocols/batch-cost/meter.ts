/**
 * Counts what a broker spends on a batch of one record: promises and heap bytes, which hardly depend on the machine or
 * its load. An idempotent producer writes one record of 300 bytes to each partition, and a consumer fetches them.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { encodeBatch } from '@robustmq/core';
import { Fields } from '../../../test/support/kafka-fields.ts';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import type { Count, Mode } from './probe.ts';

export interface Workload {
  /** All are in each request. */
  readonly partitions: number;
  /** Requests in one run. */
  readonly requests: number;
  readonly sets?: readonly string[];
  /** Another executable that takes the server's flags. */
  readonly bin?: string | undefined;
  readonly withAllocators?: boolean;
}

/** For one batch. */
export type Cost = Readonly<Record<'produce' | 'fetch', Count>>;

export const WIDE: Workload = { partitions: 1000, requests: 4 };
export const NARROW: Workload = { partitions: 1, requests: 500 };

const TOPIC = 'cost';
const VALUE = new Uint8Array(300);
/** Code allocates more until V8 has optimized it, and timers add a little, so the lowest of these runs counts. */
const RUNS = { bytes: 12, promises: 4 };

export async function measureCost({ partitions, requests, sets = [], bin, withAllocators }: Workload): Promise<Cost> {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await mkdtempDisposable(join(tmpdir(), 'robust-cost-')));
  const file = join(path, 'count');
  const env = {
    ROBUST_BENCH_COUNT: file,
    ROBUST_BENCH_NODE: process.execPath,
    NODE_OPTIONS: `--import ${join(import.meta.dirname, 'probe.ts')}`,
  };
  const server = new ServerProcess({
    data: join(path, 'data'),
    sets,
    env,
    bin: bin ?? join(import.meta.dirname, 'server.sh'),
  });
  stack.defer(() => server.kill());
  await server.ready();
  const load = await Load.open(server.ports.kafka, partitions, stack);

  const switchTo = async (mode: Mode): Promise<Count> => {
    rmSync(file, { force: true });
    writeFileSync(`${file}.mode`, mode);
    process.kill(server.pid, 'SIGWINCH');
    // signal 0 throws if the process has exited
    while (!existsSync(file) && process.kill(server.pid, 0)) await sleep(5);
    return JSON.parse(readFileSync(file, 'utf8'));
  };
  const count = async (mode: Mode, step: () => Promise<void>): Promise<Count> => {
    // a consumer that has skipped records must first find its position
    await step();
    await switchTo(mode);
    for (let i = 0; i < requests; i++) await step();
    return switchTo('bytes');
  };
  // a consumer that keeps up fetches after each request, so its cost is a difference
  const run = async (mode: Mode) => ({
    both: await count(mode, () => load.produce().then(() => load.fetch())),
    produce: await count(mode, () => load.produce()),
  });

  const runs = await Array.fromAsync({ length: RUNS.bytes }, () => run('bytes'));
  const sampled = withAllocators ? await run('allocators') : undefined;
  const hooked = await Array.fromAsync({ length: RUNS.promises }, () => run('promises'));
  const total = (what: 'both' | 'produce'): Count => ({
    bytes: Math.min(...runs.map((one) => one[what].bytes)),
    micros: Math.min(...runs.map((one) => one[what].micros)),
    promises: Math.min(...hooked.map((one) => one[what].promises)),
    allocators: sampled?.[what].allocators ?? {},
  });
  const batches = partitions * requests;
  return { produce: perBatch(batches, total('produce')), fetch: perBatch(batches, total('both'), total('produce')) };
}

function perBatch(batches: number, count: Count, without?: Count): Count {
  const each = (total: number, less = 0): number => (total - less) / batches;
  return {
    bytes: each(count.bytes, without?.bytes),
    promises: each(count.promises, without?.promises),
    micros: each(count.micros, without?.micros),
    allocators: Object.fromEntries(
      Object.entries(count.allocators).map(([name, bytes]) => [name, each(bytes, without?.allocators[name])]),
    ),
  };
}

class Load {
  readonly #producer: KafkaWire;
  readonly #consumer: KafkaWire;
  readonly #producerId: number;
  readonly #partitions: readonly number[];
  #next = 0;

  static async open(port: number, partitions: number, stack: AsyncDisposableStack): Promise<Load> {
    const connect = async () => stack.adopt(await KafkaWire.open(port), (wire) => wire.close());
    const [producer, consumer] = [await connect(), await connect()];
    await producer.createTopic(TOPIC, partitions);
    return new Load(producer, consumer, (await producer.initProducerId()).id, partitions);
  }

  private constructor(producer: KafkaWire, consumer: KafkaWire, producerId: number, partitions: number) {
    this.#producer = producer;
    this.#consumer = consumer;
    this.#producerId = producerId;
    this.#partitions = [...Array(partitions).keys()];
  }

  /** Produce version 3. */
  async produce(): Promise<void> {
    const producer = { id: this.#producerId, epoch: 0, sequence: this.#next };
    const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: VALUE }], { producer });
    const body = new Fields()
      .string(null)
      .int16(-1)
      .int32(60_000)
      .int32(1)
      .string(TOPIC)
      .int32(this.#partitions.length);
    for (const partition of this.#partitions) body.int32(partition).bytes(batch);
    const reply = await this.#producer.request(0, 3, body);
    takePartitions(reply, (partition) => {
      const [offset] = [reply.takeInt64(), reply.takeInt64()];
      if (offset !== this.#next) throw new Error(`partition ${partition} stored ${this.#next} at ${offset}`);
    });
    this.#next++;
  }

  /** Fetch version 4, of the newest batches. A broker may answer with a part, and is then asked for the rest. */
  async fetch(): Promise<void> {
    for (let wanted = this.#partitions; wanted.length > 0;) {
      const body = new Fields()
        .int32(-1)
        .int32(500)
        .int32(1)
        .int32(50 << 20);
      body.int8(0).int32(1).string(TOPIC).int32(wanted.length);
      for (const partition of wanted)
        body
          .int32(partition)
          .int64(this.#next - 1)
          .int32(1 << 20);
      const reply = await this.#consumer.request(1, 4, body);
      const missing: number[] = [];
      reply.takeInt32(); // throttle
      takePartitions(reply, (partition) => {
        reply.takeInt64(); // high watermark
        reply.takeInt64(); // last stable offset
        reply.takeInt32(); // aborted transactions
        if (reply.takeBytes().length === 0) missing.push(partition);
      });
      if (missing.length === wanted.length) throw new Error('a fetch returned no records');
      wanted = missing;
    }
  }
}

function takePartitions(reply: Fields, takeRest: (partition: number) => void): void {
  reply.takeArray(() => {
    reply.takeString();
    reply.takeArray(() => {
      const [partition, error] = [reply.takeInt32(), reply.takeInt16()];
      if (error !== 0) throw new Error(`partition ${partition} has error ${error}`);
      takeRest(partition);
    });
  });
}
