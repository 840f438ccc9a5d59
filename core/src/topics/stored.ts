/** Computes the bytes of each shard on each engine instance from the chains in Meta, without opening any shard. */

import type { StoredOnInstance, Topic } from '../adapter.ts';
import { Pace } from '../async/pace.ts';
import { pagesOf } from '../meta/rows-of.ts';
import { type SegmentRow, segmentCodec } from '../shard/chain.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import type { ShardLog } from '../shard/log.ts';

/** The bytes of one shard, by instance. */
type BytesByInstance = Map<string, number>;

export async function storedOnInstances(
  environment: ShardEnvironment,
  topics: readonly Topic[],
  openLog: (topicId: string, shard: number) => ShardLog | undefined,
): Promise<StoredOnInstance[]> {
  const byInstance = new Map([...environment.engines.keys()].map((name) => [name, [] as StoredOnInstance['shards']]));
  const pace = new Pace(environment.clock);
  // an open shard's in-memory state is newer
  const loaded = (topic: Topic, index: number): ShardLog | undefined => {
    const log = openLog(topic.id, index);
    return log?.phase === 'new' || log?.phase === 'loading' || log?.phase === 'stopped' ? undefined : log;
  };
  const isInMemory = (topic: Topic): boolean =>
    Array.from({ length: topic.shards }).every((_, at) => loaded(topic, at));
  // for many topics, list all chains at once instead of making one request per topic
  const prefixes =
    topics.length > MAX_TOPICS_LISTED_SEPARATELY
      ? ['']
      : topics.flatMap((topic) => (isInMemory(topic) ? [] : `${topic.id}/`));
  const known = await bytesFromChains(environment, prefixes, pace);
  for (const topic of topics) {
    for (let index = 0; index < topic.shards; index++) {
      const log = loaded(topic, index);
      const bytes = (log ? bytesFromMemory(log) : known.get(`${topic.id}/${index}`)) ?? new Map();
      // an empty shard is listed under the engine that will get its first record
      if (bytes.size === 0) bytes.set(topic.settings.engine, 0);
      for (const [instance, sum] of bytes) byInstance.get(instance)?.push({ topic, shard: index, bytes: sum });
      if (index % ROWS_PER_STEP === 0) await pace.turn();
    }
  }
  return [...byInstance].map(([instance, shards]) => ({ instance, shards }));
}

const MAX_TOPICS_LISTED_SEPARATELY = 100;
/** The number of rows processed between checks of the clock. */
const ROWS_PER_STEP = 100;

/** Keyed by `topic id/shard`. */
async function bytesFromChains(
  { meta }: ShardEnvironment,
  prefixes: readonly string[],
  pace: Pace,
): Promise<Map<string, BytesByInstance>> {
  const shards = new Map<string, BytesByInstance>();
  for (const start of prefixes)
    for await (const page of pagesOf(meta, { prefix: `${CHAIN_PREFIX}${start}` })) {
      for (const [index, { key, value }] of page.entries.entries()) {
        const shard = key.slice(CHAIN_PREFIX.length, key.lastIndexOf('/'));
        const bytes = shards.get(shard) ?? new Map<string, number>();
        shards.set(shard, bytes);
        add(bytes, segmentCodec.decode(value, key));
        if (index % ROWS_PER_STEP === 0) await pace.turn();
      }
    }
  return shards;
}

const CHAIN_PREFIX = 'chain/';

function bytesFromMemory(log: ShardLog): BytesByInstance {
  const bytes: BytesByInstance = new Map();
  for (const row of [...log.rows, ...log.deleting]) add(bytes, row);
  if (log.open !== undefined) add(bytes, { ...log.open.row, bytes: log.open.stats.bytes });
  return bytes;
}

function add(bytes: BytesByInstance, row: SegmentRow): void {
  // the copy kept for `archive.keepLocal` uses space for hours or days
  if ((row.state !== 'DELETING' || row.kept === true) && row.state !== 'LOST' && row.state !== 'PREPARED')
    bytes.set(row.instance, (bytes.get(row.instance) ?? 0) + row.bytes);
}
