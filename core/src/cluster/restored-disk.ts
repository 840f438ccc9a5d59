/**
 * A disk that is restored from a backup has only the start of the segments that were open, and nothing in them shows
 * it. The consumers' positions are on other nodes and may be further on, so they would skip new records that reuse the
 * lost offsets. Each such shard therefore continues after an offset gap.
 */
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import {
  chainPrefix,
  headCodec,
  headKey,
  isUnsealed,
  liveKey,
  type SegmentRow,
  segmentCodec,
  segmentId,
  segmentKey,
} from '../shard/chain.ts';
import { gapAfter } from '../shard/recovery.ts';
import type { EngineInstance } from '../storage-options.ts';
import { TOPICS, topicCodec } from '../topics/table.ts';
import type { Random } from '../world.ts';
import { founderOf } from './cluster.ts';
import { HEARTBEATS, heartbeatCodec } from './rows.ts';

interface RestoredDisk {
  readonly meta: Meta;
  readonly random: Random;
  readonly node: number;
  readonly engines: ReadonlyMap<string, EngineInstance>;
  /** The copy was made before this wall time, in ms. */
  readonly copiedBefore: number;
}

/**
 * Must run before the node opens a shard or sends a heartbeat. Repeating it is harmless.
 * @returns the number of shards that get a gap
 */
export async function skipLostTails(disk: RestoredDisk): Promise<number> {
  const { meta, node, engines, copiedBefore } = disk;
  const heartbeat = await meta.get(`${HEARTBEATS}${node}`);
  // a directory that was only moved is complete, and a gap would make its shards forget their producers
  if (heartbeat === undefined || heartbeatCodec.decode(heartbeat.value, heartbeat.key).at <= copiedBefore) return 0;
  const founder = await founderOf(meta);
  const isOnDisk = (row: SegmentRow): boolean =>
    (row.node ?? (engines.get(row.instance)?.capabilities.placement === 'node' ? founder : undefined)) === node;
  let count = 0;
  for await (const { key, value } of rowsOf(meta, TOPICS)) {
    const { id, shards, mirror } = topicCodec.decode(value, key);
    if (mirror !== undefined) continue; // it fetches the same records again
    for (let shard = 0; shard < shards; shard++) if (await addGap(disk, id, shard, isOnDisk)) count++;
  }
  return count;
}

async function addGap(
  { meta, random }: RestoredDisk,
  topicId: string,
  shard: number,
  isOnDisk: (row: SegmentRow) => boolean,
): Promise<boolean> {
  // a guard fails only if another node has changed the shard meanwhile
  for (;;) {
    const [found, live] = await Promise.all([meta.get(headKey(topicId, shard)), meta.get(liveKey(topicId))]);
    if (found === undefined || live === undefined) return false;
    let open: SegmentRow | undefined;
    for await (const { key, value } of rowsOf(meta, chainPrefix(topicId, shard))) {
      const row = segmentCodec.decode(value, key);
      if (isUnsealed(row) && isOnDisk(row)) open ??= row;
    }
    if (open === undefined) return false;
    const head = headCodec.decode(found.value, found.key);
    const seq = head.nextSeq;
    // recovery sets its bounds: from the end that it finds to the reserved offset
    const gap = gapAfter(open, { seq, id: segmentId(topicId, shard, seq) });
    const { ok } = await meta.commit({
      id: random.uuid(),
      guards: [found, live].map(({ key, revision }) => ({ key, revision })),
      puts: [
        { key: found.key, value: headCodec.encode({ ...head, nextSeq: seq + 1 }) },
        { key: segmentKey(topicId, shard, seq), value: segmentCodec.encode(gap) },
      ],
    });
    if (ok) return true;
  }
}
