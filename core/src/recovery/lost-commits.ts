/**
 * Meta may lack its latest commits when a majority of its members is lost and one continues alone. Whatever those
 * commits allocated must not be allocated again: a client may have read an offset, or a disk may hold a segment with
 * that id. So every shard skips far beyond the offsets, epochs and segment numbers that Meta knows of, and the skipped
 * offset range is marked as lost.
 */
import { resumeSchemas } from '../archive/archived-schemas.ts';
import { MAX_OFFSET } from '../batch/check.ts';
import {
  headCodec,
  headKey,
  isUnsealed,
  liveSegments,
  type SegmentRow,
  segmentCodec,
  segmentId,
  segmentKey,
} from '../chain/chain.ts';
import { readChain } from '../chain/read-chains.ts';
import { skipDisposableIds } from '../membership/disposable-rows.ts';
import { OWNERS, ownerCodec, shardName } from '../membership/rows.ts';
import type { Meta, MetaMutation } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import type { Random } from '../runtime/world.ts';
import { skipProducerIds } from '../topics/producer-ids.ts';

const SKIPPED_OFFSETS: number = 2 ** 40;
export const SKIPPED_EPOCHS: number = 2 ** 20;
const SKIPPED_SEGMENTS: number = 10 ** 6;
const SKIPPED_PRODUCER_IDS: number = 10 ** 9;
const SKIPPED_NODE_IDS: number = 10 ** 6;
const COMMIT_BATCH_SIZE = 64;

export interface SkippedShard {
  readonly topicId: string;
  readonly shard: number;
  readonly keepsOffsets?: boolean;
}

/**
 * Must run before any shard is opened. Running it twice leaves two lost ranges, which is harmless.
 * @returns the number of shards
 */
export async function skipLostCommits(meta: Meta, random: Random): Promise<number> {
  const shards: SkippedShard[] = [];
  for await (const { key } of rowsOf(meta, OWNERS)) {
    const at = key.lastIndexOf('/');
    shards.push({ topicId: key.slice(OWNERS.length, at), shard: Number(key.slice(at + 1)) });
  }
  await skipAhead(meta, random, shards);
  await resumeSchemas(meta, random);
  return shards.length;
}

/** @param times more than 1 if the lost commits include earlier skips */
export async function skipAhead(meta: Meta, random: Random, shards: readonly SkippedShard[], times = 1): Promise<void> {
  for (let at = 0; at < shards.length; at += COMMIT_BATCH_SIZE) {
    const changes = await Promise.all(
      shards.slice(at, at + COMMIT_BATCH_SIZE).map((one) => skipShard(meta, one, times)),
    );
    await meta.commitEach(changes.map((change) => ({ id: random.uuid(), ...change })));
  }
  await skipDisposableIds(meta, random, times * SKIPPED_NODE_IDS);
  await skipProducerIds(meta, random, times * SKIPPED_PRODUCER_IDS);
}

async function skipShard(
  meta: Meta,
  { topicId, shard, keepsOffsets }: SkippedShard,
  times: number,
): Promise<Omit<MetaMutation, 'id'>> {
  const [key, ownerKey] = [headKey(topicId, shard), OWNERS + shardName(topicId, shard)];
  // a single node has no owners
  const found = await meta.get(ownerKey);
  const owner = found && ownerCodec.decode(found.value, ownerKey);
  const guards = [{ key: ownerKey, revision: found?.revision ?? 0 }];
  const { head, rows } = await readChain(meta, topicId, shard);
  const epoch = Math.max(head.epoch, owner?.epoch ?? 0) + times * SKIPPED_EPOCHS;
  const reserved = keepsOffsets ? head.reserved : Math.min(head.reserved + times * SKIPPED_OFFSETS, MAX_OFFSET);
  const next = { ...head, epoch, reserved, nextSeq: head.nextSeq + times * SKIPPED_SEGMENTS };
  const last = liveSegments(rows).at(-1);
  const puts = owner ? [{ key: ownerKey, value: ownerCodec.encode({ ...owner, epoch }) }] : [];
  if (keepsOffsets) return { guards, puts: [...puts, { key, value: headCodec.encode(next) }] };
  if (last === undefined)
    return { guards, puts: [...puts, { key, value: headCodec.encode({ ...next, logStart: reserved }) }] };
  // if a segment is open, its recovery determines where the lost range starts, and ends the range at the reserved
  // offset
  const isOpen = rows.some(isUnsealed);
  const end = liveSegments(rows).reduce((highest, row) => Math.max(highest, row.end), head.logStart);
  const lost: SegmentRow = {
    seq: head.nextSeq,
    id: segmentId(topicId, shard, head.nextSeq),
    state: 'LOST',
    instance: last.instance,
    incarnation: last.incarnation,
    epoch: last.epoch,
    ...(isOpen ? { base: -1, end: -1 } : { base: end, end: reserved }),
    bytes: 0,
    crc: 0,
    minTs: -1,
    maxTs: -1,
    appendMaxTs: last.appendMaxTs,
  };
  return {
    guards,
    puts: [
      ...puts,
      { key, value: headCodec.encode(next) },
      { key: segmentKey(topicId, shard, lost.seq), value: segmentCodec.encode(lost) },
    ],
  };
}
