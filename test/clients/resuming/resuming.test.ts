/** Stream processors continue across the gap in the offsets that each kind of restore leaves. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import kafkajs from 'kafkajs';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { connectionTo, withStore } from '../../../server/test/support/engine-stores.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { JAVA, KAFKA_JARS, POLL, SPARK_OFFSETS_PER_BATCH, startJobs } from './jobs.ts';
import { LOSSES } from './losses.ts';

/** Half a million, the reserved offsets, and a few minutes at a low rate. */
const MAX_GAP = 1_600_000;

let jobs: ReturnType<typeof startJobs> | undefined;
const killJobs = async (): Promise<void> => {
  await Promise.all(Object.values(jobs ?? {}).map((job) => job.kill()));
  jobs = undefined;
};
afterAll(killJobs);

test.each(Object.entries(LOSSES))('Spark, Faust, Kafka Streams and Flink resume after %s', (name, loss) =>
  withStore(async (store) => {
    const folder = await mkdtemp(join(tmpdir(), 'robust-resuming-'));
    const lake = JSON.stringify({ ...connectionTo(store), bucket: 'archive' });
    const sets = [`engines.lake=${lake}`, 'snapshots.engine=lake', 'storage.manifestIntervalMs=1s'];
    const nodes = new ClusterNodes({ folder, sets, startMs: POLL.timeout });
    const site = { nodes, folder, sets };
    jobs ??= startJobs();
    const { spark, ...grouped } = jobs;
    onTestFinished(async ({ task }) => {
      if (task.result?.state === 'fail') {
        console.error(nodes.log, ...Object.values(jobs ?? {}).map(({ name, log }) => `\n-- ${name}\n${log}`));
        await killJobs();
      }
      await nodes.close();
      await rm(folder, { recursive: true });
    });
    await loss.begin(site);
    const broker = `127.0.0.1:${nodes.portsOf(1).kafka}`;
    const read = async ({ values, end }: Written): Promise<void> => {
      // Faust steps through the gap when it commits
      const committed = (group: string) => () => expect.poll(() => positionOf(broker, group), POLL).toBe(end);
      await Promise.all([
        spark.run(broker, folder, values, async () => {}),
        ...Object.values(grouped).map((job) => job.run(broker, folder, values, committed(job.name))),
      ]);
    };

    // the second shard stays empty
    const old = await write(broker, 'old', 200);
    await read(old);
    await withAdmin(broker, (admin) =>
      admin.setOffsets({ groupId: 'idle', topic: 'events', partitions: [old.end, 0].map(positionAt) }),
    );
    await loss.backUp(site);
    const lost = await write(broker, 'lost', 50);
    await read(lost);
    await loss.loseAndRestore(site);

    const added = await write(broker, 'new', 5);
    const gap = added.base - lost.end;
    expect(gap).toBeGreaterThan(0);
    expect(gap).toBeLessThan(MAX_GAP);
    await read(added);
    const emptyBatches = spark.lines.filter((line) => line === 'empty batch').length;
    expect(emptyBatches).toBeLessThanOrEqual((2 * MAX_GAP) / SPARK_OFFSETS_PER_BATCH);
    const lags = await lagsOf(broker);
    expect(lags).toMatchObject({ faust: 0, streams: 0, flink: 0 });
    // the gap counts for a group that has yet to read the records before it
    const isBeforeGap = (await nodes.command(1, 'sub', 'events', '--from', 'start', '--no-follow')).includes('lost-0');
    if (!loss.losesGroups && !isBeforeGap) expect(lags.idle).toBe(5);
    const described = await nodes.command(1, 'topic', 'describe', 'events');
    expect(described).toContain(' GAP ');
    expect(described).not.toContain('LOST');
    console.log(`${name}: a gap of ${gap} offsets, ${emptyBatches} empty batches, lags ${JSON.stringify(lags)}`);
  }),
);

interface Written {
  readonly values: readonly string[];
  readonly base: number;
  readonly end: number;
}

async function write(broker: string, prefix: string, count: number): Promise<Written> {
  const values = Array.from({ length: count }, (_, at) => `${prefix}-${at}`);
  const producer = clientOf(broker).producer({ idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  const messages = values.map((value) => ({ value, partition: 0 }));
  const [sent] = await producer.send({ topic: 'events', messages }).finally(() => producer.disconnect());
  const base = Number(sent?.baseOffset);
  return { values, base, end: base + count };
}

function positionAt(offset: number, partition: number): kafkajs.SeekEntry {
  return { partition, offset: `${offset}` };
}

function positionOf(broker: string, groupId: string): Promise<number> {
  return withAdmin(broker, async (admin) => {
    const [found] = await admin.fetchOffsets({ groupId, topics: ['events'] });
    return Number(found?.partitions.find(({ partition }) => partition === 0)?.offset);
  });
}

/** By group, the lag in `events` as `kafka-consumer-groups` shows it. */
async function lagsOf(broker: string): Promise<Record<string, number>> {
  const [java = '', ...flags] = JAVA;
  const tool = ['-cp', KAFKA_JARS, 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand'];
  const words = ['--bootstrap-server', broker, '--describe', '--all-groups', '--timeout', '60000'];
  const { stdout } = await promisify(execFile)(java, [...flags, ...tool, ...words]);
  const lags: Record<string, number> = {};
  for (const [, group = '', lag] of stdout.matchAll(/^(\S+) +events +\d+ +\d+ +\d+ +(-?\d+)/gm))
    lags[group] = (lags[group] ?? 0) + Number(lag);
  return lags;
}

async function withAdmin<T>(broker: string, use: (admin: kafkajs.Admin) => Promise<T>): Promise<T> {
  const admin = clientOf(broker).admin();
  await admin.connect();
  return await use(admin).finally(() => admin.disconnect());
}

function clientOf(broker: string): kafkajs.Kafka {
  const retry = { retries: 30, maxRetryTime: 2000 };
  return new kafkajs.Kafka({ brokers: [broker], logLevel: kafkajs.logLevel.NOTHING, connectionTimeout: 30_000, retry });
}
