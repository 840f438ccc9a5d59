/**
 * A disk that is restored from a backup has only the start of the segments that were open, and nothing in them shows
 * it. The consumers' positions are on other nodes and may be further on, so they would skip new records that reuse the
 * lost offsets. Each such shard therefore continues after an offset gap.
 */
import {
  CHAINS,
  chainPrefix,
  headCodec,
  headKey,
  isUnsealed,
  liveKey,
  type SegmentRow,
  segmentCodec,
} from '../chain/chain.ts';
import type { EngineInstance } from '../engine/instance.ts';
import { founderOf } from '../membership/cluster.ts';
import { HEARTBEATS, heartbeatCodec } from '../membership/rows.ts';
import type { MetaWriter } from '../meta/put-all.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { Pace } from '../runtime/async/pace.ts';
import type { Clock } from '../runtime/world.ts';
import { TOPICS, topicCodec } from '../topics/table.ts';
import { planSkip, type ShardRef } from './chain-plan.ts';
import { skipsFor } from './skips.ts';
import { writeChain } from './write-plan.ts';

const GAP_CONCURRENCY = 64;

export interface GapWriter extends MetaWriter {
  readonly clock: Clock;
}

interface OpenShard extends ShardRef {
  /** Its first unsealed segment on the disk. */
  readonly open: SegmentRow;
}

interface RestoredDisk extends GapWriter {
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
  return await addGaps(disk, isOnDisk);
}

/** Adds a gap to each shard with an unsealed segment that matches. @returns the number of these shards */
export async function addGaps(disk: GapWriter, isOnDisk: (row: SegmentRow) => boolean): Promise<number> {
  const { meta, clock } = disk;
  const openByShard = new Map<string, SegmentRow>();
  for await (const { key, value } of rowsOf(meta, CHAINS)) {
    const row = segmentCodec.decode(value, key);
    const prefix = key.slice(0, key.lastIndexOf('/') + 1);
    if (isUnsealed(row) && isOnDisk(row) && !openByShard.has(prefix)) openByShard.set(prefix, row);
  }
  const shards: OpenShard[] = [];
  for await (const { key, value } of rowsOf(meta, TOPICS)) {
    const topic = topicCodec.decode(value, key);
    if (topic.mirror !== undefined) continue; // it fetches the same records again
    for (let shard = 0; shard < topic.shards; shard++) {
      const open = openByShard.get(chainPrefix(topic.id, shard));
      if (open !== undefined) shards.push({ topicId: topic.id, shard, open });
    }
  }
  const added = await new Pace(clock).map(shards, (shard) => addGap(disk, shard), GAP_CONCURRENCY);
  return added.filter(Boolean).length;
}

async function addGap(target: GapWriter, { topicId, shard, open }: OpenShard): Promise<boolean> {
  const { meta } = target;
  // a guard fails only if another node has changed the shard meanwhile
  for (;;) {
    const [found, live] = await Promise.all([meta.get(headKey(topicId, shard)), meta.get(liveKey(topicId))]);
    if (found === undefined || live === undefined) return false;
    const head = headCodec.decode(found.value, found.key);
    const plan = planSkip({ topicId, shard, head, rows: [open] }, skipsFor('disk'), { now: target.clock.wall() });
    const guards = [found, live].map(({ key, revision }) => ({ key, revision }));
    if (await writeChain(target, plan, { guards })) return true;
  }
}
