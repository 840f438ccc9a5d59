/**
 * Meta may lack its latest commits when a majority of its members is lost and one continues alone. Whatever those
 * commits allocated must not be allocated again: a client may have read an offset, or a disk may hold a segment with
 * that id. So every shard skips beyond the offsets, epochs and segment numbers that Meta knows of.
 */

import { readChain } from '../chain/read-chains.ts';
import { HEARTBEATS, heartbeatCodec, OWNERS, ownerCodec, shardName } from '../membership/rows.ts';
import { combiningMeta } from '../meta/combining-meta.ts';
import type { Meta, MetaMutation } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { type ChainPlan, planSkip, type ShardRef } from './chain-plan.ts';
import type { GapWriter } from './restored-disk.ts';
import { type Skips, skipsFor } from './skips.ts';
import { skipIds, writeChain } from './write-plan.ts';

const COMMIT_BATCH_SIZE = 64;

export interface SkippedShard extends ShardRef {
  readonly keepsOffsets?: boolean;
}

/**
 * Must run before any shard is opened. Running it twice leaves two gaps, which is harmless.
 * @returns the number of shards
 */
export async function skipLostCommits(target: GapWriter): Promise<number> {
  const { meta, clock } = target;
  const shards: SkippedShard[] = [];
  for await (const { key } of rowsOf(meta, OWNERS)) {
    const at = key.lastIndexOf('/');
    shards.push({ topicId: key.slice(OWNERS.length, at), shard: Number(key.slice(at + 1)) });
  }
  const skips = skipsFor('recover', { ms: await sinceLastHeartbeat(meta, clock.wall()) });
  await skipShards(target, shards, skips);
  await skipIds(target, skips);
  return shards.length;
}

export async function skipShards(
  { meta, random, clock }: GapWriter,
  shards: readonly SkippedShard[],
  skips: Skips,
): Promise<void> {
  const target = { meta: combiningMeta(meta, random), random };
  for (let at = 0; at < shards.length; at += COMMIT_BATCH_SIZE) {
    const plans = await Promise.all(
      shards.slice(at, at + COMMIT_BATCH_SIZE).map((one) => planShard(meta, one, skips, clock.wall())),
    );
    await Promise.all(plans.map(({ chain, ownerRow }) => writeChain(target, chain, ownerRow)));
  }
}

/** Heartbeats are commits too, so all that Meta lacks came after the last one. */
async function sinceLastHeartbeat(meta: Meta, now: number): Promise<number> {
  let ms = Number.POSITIVE_INFINITY;
  for await (const { key, value } of rowsOf(meta, HEARTBEATS)) {
    const { at } = heartbeatCodec.decode(value, key);
    // a clock that is ahead must not shorten the gap
    if (at <= now) ms = Math.min(ms, now - at);
  }
  return ms;
}

async function planShard(
  meta: Meta,
  { topicId, shard, keepsOffsets }: SkippedShard,
  skips: Skips,
  now: number,
): Promise<{ chain: ChainPlan; ownerRow: Omit<MetaMutation, 'id'> }> {
  const key = OWNERS + shardName(topicId, shard);
  // a single node has no owners
  const found = await meta.get(key);
  const owner = found && ownerCodec.decode(found.value, key);
  const { head, rows } = await readChain(meta, topicId, shard);
  const epoch = Math.max(head.epoch, owner?.epoch ?? 0);
  const chain = planSkip({ topicId, shard, head: { ...head, epoch }, rows }, skips, { now, keepsOffsets });
  const puts = owner ? [{ key, value: ownerCodec.encode({ ...owner, epoch: chain.head.epoch }) }] : [];
  return { chain, ownerRow: { guards: [{ key, revision: found?.revision ?? 0 }], puts } };
}
