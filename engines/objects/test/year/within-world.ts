/** Nodes on the virtual clock with the topic `t`, which has `archive: { to: lake, within: 1m }`. */
import { SeededRandom } from '@robustmq/core/internal/testing';
import { batch, readAll } from '../../../../core/test/storage/harness.ts';
import { YearCluster } from './cluster.ts';
import { MINUTE } from './skipping-clock.ts';

export const ARCHIVE = { to: 'lake', within: MINUTE };
export const ROUND_MS = MINUTE / 2;
/** A healthy round has committed its moves by then. */
const ROUND_TAKES_MS = MINUTE / 5;

export async function withinWorld({ shards = 1, nodes = 1, overrides = {} } = {}) {
  const cluster = new YearCluster(new SeededRandom(1), { lake: 'objects', cold: 'objects' });
  const { clock } = cluster;
  await (nodes > 1 ? cluster.found(nodes) : cluster.start(1));
  const [{ storage }] = cluster.running;
  await clock.run(storage.createTopic('t', { overrides: { shards, archive: ARCHIVE, ...overrides } }));
  const lake = cluster.stores.get('lake');
  const untilRound = () => ROUND_MS - (clock.wall() % ROUND_MS);
  const pass = (ms: number) => clock.run(new Promise((resolve) => clock.timer(ms, () => resolve(undefined))));
  /** Runs to the end of the next round. */
  const round = () => pass(untilRound() + ROUND_TAKES_MS + 1);
  await round();
  const shard = (index = 0, topic = 't') => cluster.shard(topic, index).shard;
  return {
    cluster,
    clock,
    storage,
    lake,
    shard,
    untilRound,
    pass,
    round,
    /** Appends one batch for each value to every shard. */
    write: (values: readonly string[], topic = 't') => {
      const append = (index: number) => values.map((value) => shard(index, topic).append([batch([value])]));
      return clock.run(Promise.all(Array.from({ length: shards }, (_, index) => append(index)).flat()));
    },
    read: (index = 0) => clock.run(readAll(shard(index))),
    /** The segments that are not archived yet. */
    local: async (wanted = 'SEALED') =>
      (await cluster.segments()).filter(({ instance, state }) => instance === 'hot' && state === wanted),
    archivedRecords: async () => (await cluster.archived()).reduce((sum, { base, end }) => sum + end - base, 0),
    objects: () => [...lake.bucket.objects.keys()].filter((key) => key.includes('/seg/')),
  };
}
