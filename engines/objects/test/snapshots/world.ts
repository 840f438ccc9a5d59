import { encodeBatch } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { takeSnapshot } from '@robustmq/core/internal/snapshot';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { consume } from '../../../../core/test/storage/consume.ts';
import { YearCluster } from '../year/cluster.ts';
import { MINUTE } from '../year/skipping-clock.ts';
import { Backup } from './backup.ts';

export const ON_BUCKET = { engine: 'lake', segment: { bytes: 1024 } };
export const ARCHIVED = { archive: { to: 'lake', within: 10_000 } };

export async function open(topics, settings: { size?: number } = {}) {
  const { size = 1 } = settings;
  const stores = ['lake', 'glacier'].filter((name) => JSON.stringify(topics).includes(name));
  const cluster = new YearCluster(
    new SeededRandom(1),
    Object.fromEntries(stores.map((name) => [name, 'objects'] as const)),
  );
  const backup = new Backup(cluster, settings);
  const { clock } = cluster;
  await (size > 1 ? cluster.found(size) : cluster.start(1));
  const storage = () => cluster.running[0].storage;
  for (const [name, overrides] of Object.entries(topics)) await clock.run(storage().createTopic(name, { overrides }));
  const append = (name, key, index = 0, bytes = 100) =>
    cluster
      .shard(name, index)
      .shard.append([encodeBatch([{ timestamp: 1, key: Buffer.from(key), value: Buffer.alloc(bytes) }])]);
  return {
    cluster,
    backup,
    clock,
    storage,
    append,
    write: (name, key, bytes?) => clock.run(append(name, key, 0, bytes)),
    pass: (ms = MINUTE + 5000) => clock.run(sleep(cluster, ms)),
    skip: (ms = MINUTE + 1000) => clock.skipTo(clock.monotonic() + ms),
    holding: (text) => [...backup.files].filter(([, bytes]) => Buffer.from(bytes).includes(text)).map(([name]) => name),
    manual: (name, store = backup.store()) =>
      takeSnapshot({
        ...cluster,
        name,
        store,
        storage: storage(),
        cluster: backup.id,
        server: 'test',
        signal: new AbortController().signal,
        ask: async (request) => [storage().pauseForSnapshot(request)],
      }),
  };
}

export async function keysOf({ cluster }, name) {
  const { shard } = cluster.shard(name, 0);
  return [...(await cluster.clock.run(shard.offsets().then(({ logStart }) => consume(shard, logStart)))).newest.keys()];
}
