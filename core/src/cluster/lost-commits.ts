/**
 * Meta may lack its latest commits when a majority of its members is lost and one continues alone. Whatever those
 * commits allocated must not be allocated again: a client may have read an offset, or a disk may hold a segment with
 * that id. So every shard skips far beyond the offsets, epochs and segment numbers that Meta knows of, and the skipped
 * offset range is marked as lost.
 */
import { MAX_OFFSET } from '../batch/check.ts';
import type { Meta, MetaMutation } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import {
  chainPrefix,
  headCodec,
  headKey,
  isUnsealed,
  liveSegments,
  NEW_HEAD,
  type SegmentRow,
  segmentCodec,
  segmentId,
  segmentKey,
} from '../shard/chain.ts';
import { skipProducerIds } from '../topics/producer-ids.ts';
import type { Random } from '../world.ts';
import { skipDisposableIds } from './disposable-rows.ts';
import { OWNERS, ownerCodec, shardName } from './rows.ts';

const SKIPPED_OFFSETS: number = 2 ** 40;
const SKIPPED_EPOCHS: number = 2 ** 20;
const SKIPPED_SEGMENTS: number = 10 ** 6;
const SKIPPED_PRODUCER_IDS: number = 10 ** 9;
const SKIPPED_NODE_IDS: number = 10 ** 6;
const COMMIT_BATCH_SIZE = 64;

/**
 * Must run before any shard is opened. Running it twice leaves two lost ranges, which is harmless.
 * @returns the number of shards
 */
export async function skipLostCommits(meta: Meta, random: Random): Promise<number> {
  let count = 0;
  let mutations: MetaMutation[] = [];
  for await (const { key, value, revision } of rowsOf(meta, OWNERS)) {
    const name = key.slice(OWNERS.length);
    const at = name.lastIndexOf('/');
    const owner = ownerCodec.decode(value, key);
    mutations.push({
      id: random.uuid(),
      guards: [{ key, revision }],
      ...(await skipAhead(meta, name.slice(0, at), Number(name.slice(at + 1)), owner)),
    });
    count++;
    if (mutations.length < COMMIT_BATCH_SIZE) continue;
    await meta.commitEach(mutations);
    mutations = [];
  }
  await meta.commitEach(mutations);
  await skipLostIds(meta, random);
  return count;
}

/** For one shard. On a single node it has no owner's row. */
export async function skipLostCommitsOf(meta: Meta, random: Random, topicId: string, shard: number): Promise<void> {
  const found = await meta.get(OWNERS + shardName(topicId, shard));
  const owner = found && ownerCodec.decode(found.value, found.key);
  await meta.commit({ id: random.uuid(), ...(await skipAhead(meta, topicId, shard, owner)) });
}

export async function skipLostIds(meta: Meta, random: Random): Promise<void> {
  await skipDisposableIds(meta, random, SKIPPED_NODE_IDS);
  await skipProducerIds(meta, random, SKIPPED_PRODUCER_IDS);
}

async function skipAhead(
  meta: Meta,
  topicId: string,
  shard: number,
  owner: { readonly node: number; readonly epoch: number } | undefined,
): Promise<Pick<MetaMutation, 'puts'>> {
  const key = headKey(topicId, shard);
  const found = await meta.get(key);
  const head = found === undefined ? NEW_HEAD : headCodec.decode(found.value, key);
  const rows: SegmentRow[] = [];
  for await (const row of rowsOf(meta, chainPrefix(topicId, shard))) rows.push(segmentCodec.decode(row.value, row.key));
  const epoch = Math.max(head.epoch, owner?.epoch ?? 0) + SKIPPED_EPOCHS;
  const reserved = Math.min(head.reserved + SKIPPED_OFFSETS, MAX_OFFSET);
  const next = { ...head, epoch, reserved, nextSeq: head.nextSeq + SKIPPED_SEGMENTS };
  const last = liveSegments(rows).at(-1);
  const puts = owner
    ? [{ key: OWNERS + shardName(topicId, shard), value: ownerCodec.encode({ ...owner, epoch }) }]
    : [];
  if (last === undefined) return { puts: [...puts, { key, value: headCodec.encode({ ...next, logStart: reserved }) }] };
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
    puts: [
      ...puts,
      { key, value: headCodec.encode(next) },
      { key: segmentKey(topicId, shard, lost.seq), value: segmentCodec.encode(lost) },
    ],
  };
}
