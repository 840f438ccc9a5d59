/**
 * `node engines/objects/test/year/trickle.ts [--shards 200]`: every shard gets a record as often as the default
 * `archive.after` seals its segment, for a week. Fails if a shard then has more than 64 segments.
 */
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { batch, readAll } from '../../../../core/test/storage/harness.ts';
import { DEFAULTS, YearCluster } from './cluster.ts';
import { DAY, MINUTE } from './skipping-clock.ts';

const MAX_SEGMENTS = 64;
const { values } = parseArgs({ options: { shards: { type: 'string', default: '200' } } });
const cluster = new YearCluster(new SeededRandom(1), { lake: 'objects' });
const { clock } = cluster;
const { storage } = await cluster.start(1);
const overrides = { shards: Number(values.shards), archive: { to: 'lake' } };
const shards = storage.shards(await clock.run(storage.createTopic('t', { overrides })));
let [records, most] = [0, 0];
for (let day = 1; day <= 7; day++) {
  while (clock.monotonic() < day * DAY) {
    await clock.run(Promise.all(shards.map((shard) => shard.append([batch(['x'.repeat(100)])]))));
    records++;
    // one round seals the segments, and the next moves them
    await clock.skipTo(clock.monotonic() + DEFAULTS.defaults.archive.after);
    await clock.skipTo(clock.monotonic() + MINUTE / 2);
  }
  const live = (await cluster.segments()).filter(({ state }) => state !== 'DELETING');
  most = Math.max(...[...Map.groupBy(live, ({ shard }) => shard).values()].map(({ length }) => length));
  const [objects, rows] = [cluster.stores.get('lake').bucket.objects.size, (await cluster.rows()).length];
  console.log(
    `day ${day}: ${records} segments sealed and at most ${most} left per shard, ${objects} objects, ${rows} rows`,
  );
}
const isWhole = (await clock.run(readAll(shards[0]))).length === records;
process.exitCode = most <= MAX_SEGMENTS && isWhole ? 0 : 1;
