import { systemClock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { Latencies } from '../../support/latencies.ts';
import { paced } from '../../support/paced.ts';
import { eventBatch, FORMATS } from './events.ts';
import { BenchNode, MEMORY_MIB } from './node.ts';

export interface Sizes {
  readonly tables: number;
  readonly backlogBytes: number;
  readonly seconds: number;
  readonly everySeconds: number;
  readonly records: number;
}

const REQUESTS_PER_SECOND = 500;
const AT_ONCE = 16;
const LATENCY_ROUNDS = 7;

/** A steady producer writes in turn to a topic without a table, and to one that commits every second. */
export function latency({ seconds }: Sizes): Promise<void> {
  const records = 45;
  const batches = Array.from({ length: REQUESTS_PER_SECOND }, () => eventBatch(FORMATS.raw, records));
  return BenchNode.run(async (node) => {
    const round = async (topic: string, length: number, latencies: Latencies): Promise<void> => {
      await sendSteadily(length, async (at) => {
        const since = performance.now();
        await node.produce(topic, batches[at % batches.length], records);
        latencies.add(performance.now() - since);
      });
      await node.caughtUp(['table']);
    };
    const p99s = { plain: [] as number[], table: [] as number[] };
    for (const topic of Object.keys(p99s)) await node.createTopic(topic);
    await node.enableTable('table', 1);
    for (const topic of ['table', 'plain']) await round(topic, seconds / 4, new Latencies());
    for (let count = 0; count < LATENCY_ROUNDS; count++)
      for (const [topic, values] of Object.entries(p99s)) {
        const latencies = new Latencies();
        await round(topic, seconds / 2, latencies);
        values.push(latencies.percentile(99));
      }
    const rate = ((batches[0].length * REQUESTS_PER_SECOND) / 1e6).toFixed(1);
    console.log(`producer's p99 in each round at ${rate} MB/s, target below 1.5 times`);
    // one stall of the disk decides a round's p99, so compare the medians
    const [plain, table] = Object.entries(p99s).map(([topic, values]) => {
      console.log(`  ${topic}: ${values.map((ms) => ms.toFixed(1)).join(', ')} ms`);
      return values.sort((a, b) => a - b)[LATENCY_ROUNDS >> 1];
    });
    console.log(`  medians: ${(table / plain).toFixed(2)} times`);
  });
}

/** Eight topics hold half of the backlog, so that some chunks are full. Without tables, a consumer reads it. */
export async function memory({ tables, backlogBytes, everySeconds }: Sizes): Promise<void> {
  const records = 500;
  const batches = Array.from({ length: 40 }, () => eventBatch(FORMATS.raw, records));
  const topics = topicNames(tables);
  const large = topics.slice(0, 8);
  const shareOf = (topic: string): number => 0.5 / tables + (large.includes(topic) ? 0.5 / large.length : 0);
  const batchesOf = (topic: string): number =>
    Math.max(1, Math.round((shareOf(topic) * backlogBytes) / batches[0].length));
  const peakMib = (read: (node: BenchNode) => Promise<unknown>): Promise<number> =>
    BenchNode.run(async (node) => {
      await forEach(topics, async (topic) => {
        await node.createTopic(topic);
        for (let at = 0; at < batchesOf(topic); at++) await node.produce(topic, batches[at % batches.length], records);
      });
      await read(node);
      return node.peakMib;
    });
  const without = await peakMib((node) => forEach(topics, (topic) => node.consume(topic, batchesOf(topic), records)));
  const peak = await peakMib(async (node) => {
    await forEach(topics, (topic) => node.enableTable(topic, everySeconds));
    await node.caughtUp(topics);
  });
  console.log(
    `peak resident memory with ${backlogBytes / 1e6} MB in ${tables} topics, tables.memoryBytes ${MEMORY_MIB} MiB`,
  );
  console.log(`  ${without} MiB without tables, ${peak} MiB with them: ${peak - without} MiB more`);
}

/** From a record's acknowledgement until the Admin API counts its row, which is polled every second. */
export async function freshness({ tables, seconds, everySeconds }: Sizes): Promise<void> {
  const batch = eventBatch(FORMATS.raw, 1);
  console.log(`time until a record is in its table, every ${everySeconds} s, target ${everySeconds + 10} s`);
  for (const topics of [topicNames(1), topicNames(tables)])
    await BenchNode.run(async (node) => {
      await forEach(topics, async (topic) => {
        await node.createTopic(topic);
        await node.produce(topic, batch, 1);
        await node.enableTable(topic, everySeconds);
      });
      await node.caughtUp(topics);
      const waiting = new Set<{ topic: string; count: number; since: number }>();
      const delays = new Latencies();
      const sending = sendSteadily(seconds, async (at) => {
        const topic = topics[at % topics.length];
        waiting.add({ topic, count: await node.produce(topic, batch, 1), since: performance.now() });
      });
      const polling = node.pollRows((rows) => {
        for (const one of waiting)
          if ((rows.get(one.topic) ?? 0) >= one.count && waiting.delete(one)) delays.add(performance.now() - one.since);
        return delays.count >= REQUESTS_PER_SECOND * seconds;
      });
      await Promise.all([sending, polling]);
      const [median, longest] = [50, 100].map((percent) => (delays.percentile(percent) / 1000).toFixed(1));
      console.log(`  with ${topics.length}: median ${median} s, longest ${longest} s`);
    });
}

async function sendSteadily(seconds: number, send: (index: number) => Promise<void>): Promise<void> {
  const answers: Promise<void>[] = [];
  await paced(REQUESTS_PER_SECOND, seconds, () => {
    const answer = send(answers.length);
    // a failure is reported below, so that the node is still stopped
    answer.catch(() => {});
    answers.push(answer);
  });
  await Promise.all(answers);
}

function topicNames(length: number): string[] {
  return Array.from({ length }, (_, at) => `topic-${at}`);
}

function forEach(topics: readonly string[], work: (topic: string) => Promise<void>): Promise<unknown> {
  return new Pace(systemClock).map(topics, work, AT_ONCE);
}
