/**
 * `npm run bench -- backup-cost [--shards 200]`: scheduled snapshots with `every: 1m` of a simulated node whose shards
 * each get one record per snapshot. Between the measurements, the clock skips hours. The peer is the first row.
 */
import { parseArgs } from 'node:util';
import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { Backup } from '../../../engines/objects/test/snapshots/backup.ts';
import { YearCluster } from '../../../engines/objects/test/year/cluster.ts';
import { DAY, HOUR, MINUTE } from '../../../engines/objects/test/year/skipping-clock.ts';

/** Fills the hour in which all snapshots are kept, and covers three levels of merges. */
const MINUTES = 64;
const { values } = parseArgs({ options: { shards: { type: 'string', default: '200' } } });
const shards = Number(values.shards);
const cluster = new YearCluster(new SeededRandom(1), {});
const backup = new Backup(cluster);
const { clock } = cluster;
const runs: { requests: number; kib: number; ms: number }[] = [];
backup.around = async (run) => {
  const [{ requests, bytesPut }, before] = [backup, process.cpuUsage()];
  await run();
  const { user, system } = process.cpuUsage(before);
  runs.push({
    requests: backup.requests - requests,
    kib: (backup.bytesPut - bytesPut) / 1024,
    ms: (user + system) / 1000,
  });
};
const { storage } = await cluster.start(1);
const topic = await clock.run(storage.createTopic('trickle', { overrides: { shards, retention: { ms: -1 } } }));

for (const days of [3, 30]) {
  while (clock.monotonic() < days * DAY + 2 * HOUR) await step(2 * HOUR, true);
  await measure(`after ${days} days`, true);
}
await measure('idle', false);

async function step(ms: number, writes: boolean): Promise<void> {
  const batch = (): Uint8Array => encodeBatch([{ timestamp: 1, key: null, value: Buffer.alloc(100) }]);
  if (writes) await clock.run(Promise.all(storage.shards(topic).map((shard) => shard.append([batch()]))));
  await clock.skipTo(clock.monotonic() + ms);
}

async function measure(name: string, writes: boolean): Promise<void> {
  for (const until = runs.length + 2 * MINUTES; runs.length < until;) await step(MINUTE + 1000, writes);
  const last = runs.slice(-MINUTES);
  const mean = (of: 'requests' | 'kib' | 'ms'): string =>
    (last.reduce((sum, run) => sum + run[of], 0) / MINUTES).toFixed(1);
  const most = Math.max(...last.map(({ requests }) => requests));
  console.log(
    `${name}: ${mean('requests')} requests (at most ${most}), ${mean('kib')} KiB, ${mean('ms')} ms per snapshot`,
  );
}
