import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, test } from 'vitest';
import { seed } from '../../support/seeds.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { startApacheKafka } from '../../support/servers/apache-kafka.ts';
import { until } from '../../support/wait.ts';
import { move, SEEDS_FOR_ALL_MISHAPS } from './proof/move.ts';
import { positionsOf } from './readers.ts';
import { SOURCE_SETTINGS } from './sides.ts';

/** The sessions outlast the pauses of a hanging source. */
const settings = { ...SOURCE_SETTINGS, 'broker.session.timeout.ms': 120_000, 'zookeeper.session.timeout.ms': 60_000 };
const SOURCES = {
  async RobustMQ() {
    const data = await mkdtemp(join(tmpdir(), 'robust-mirror-'));
    const node = new ServerProcess({ data, sets: ['storage.maintenanceIntervalMs=200'] });
    await node.ready();
    return { port: node.ports.kafka, pid: node.pid, stop: () => node.kill().then(() => rm(data, { recursive: true })) };
  },
  'Kafka 4': () => startApacheKafka({ settings }),
  // it removes a tombstone only once a later clean segment exists
  'Kafka 2.8': () => startApacheKafka({ settings: { ...settings, 'log.segment.bytes': 1024 }, release: '2.8' }),
};

describe.each(Object.keys(SOURCES))('%s: verify and promote succeed exactly if clients find no difference', (name) => {
  let source: { port: number; pid: number; stop(): Promise<void> };
  beforeAll(async () => {
    source = await SOURCES[name]();
    await until('a group coordinator', () => positionsOf(source.port, 'any').then(() => true));
  });
  afterAll(() => source?.stop());
  const first = seed + Object.keys(SOURCES).indexOf(name) * SEEDS_FOR_ALL_MISHAPS;
  test.each(Array.from({ length: SEEDS_FOR_ALL_MISHAPS }, (_, at) => first + at))('seed %i', (one) =>
    move(source, one),
  );
});
