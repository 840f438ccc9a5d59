import { type SegmentRow, segmentCodec, segmentIdPrefix, segmentKey, topicKeyOfSegment } from '../chain/chain.ts';
import { readChains } from '../chain/read-chains.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { Pace } from '../runtime/async/pace.ts';
import type { Topic } from '../topic.ts';
import { type ScanOptions, type StoredSegment, storedSegment } from './only-copies.ts';

/** Number of topics whose chains are read concurrently. */
const TOPIC_CONCURRENCY = 16;

/**
 * The segments with these ids that hold or may hold records, from Meta's current rows. An id names the shard that
 * created the segment, so only those chains are read. All chains are searched only if an id is not found there: the
 * segment may have been restored from an archive into another topic.
 */
export async function findSegments(options: ScanOptions, ids: ReadonlySet<string>): Promise<StoredSegment[]> {
  const { meta, clock } = options;
  const pace = new Pace(clock);
  const missing = new Set(ids);
  const found = new Map<string, SegmentRow>();
  const search = async ([topic, indexes]: [Topic, Set<number>]): Promise<void> => {
    for (const [index, rows] of await readChains(meta, topic, [...indexes]))
      for (const row of rows) if (missing.delete(row.id)) found.set(segmentKey(topic.id, index, row.seq), row);
  };
  await pace.map(shardsNamedBy(options, ids), search, TOPIC_CONCURRENCY);
  if (missing.size > 0)
    for await (const { key, value } of rowsOf(meta, 'chain/')) {
      const row = segmentCodec.decode(value, key);
      if (ids.has(row.id)) found.set(key, row);
      await pace.step();
    }
  return [...found]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([key, row]) => storedSegment(options, key, row) ?? []);
}

function shardsNamedBy({ topics }: ScanOptions, ids: ReadonlySet<string>): Map<Topic, Set<number>> {
  const byPrefix = new Map([...topics()].map((topic) => [segmentIdPrefix(topic.id), topic]));
  const shards = new Map<Topic, Set<number>>();
  for (const id of ids) {
    const prefix = topicKeyOfSegment(id);
    const topic = byPrefix.get(prefix);
    const index = Number.parseInt(id.slice(prefix.length), 10);
    if (topic !== undefined) shards.set(topic, (shards.get(topic) ?? new Set()).add(index));
  }
  return shards;
}
