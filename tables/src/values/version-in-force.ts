/**
 * From which offsets the topic has checked plain values against one version. A record's timestamp cannot tell, because
 * the producer sets it. Instead, the table sees the subject, later notes the ends of the log, and sees the subject
 * again after each read: if it has not changed, it was the same when the records after those ends were appended.
 */
import { createHash } from 'node:crypto';
import type { ShardOffsets } from '@robustmq/core';
import type { ValueSubject } from './subject.ts';

/** It is stored in the table's row. */
export interface VersionInForce {
  /** Changes whenever a version is added or deleted. */
  readonly digest: string;
  /** The schema of the latest version that is not deleted. */
  readonly guid: string | undefined;
  readonly seenAt: number;
  /** By shard, the first offset that it applies to. */
  readonly from: readonly number[];
  /** Earlier offsets may have been checked against a schema that the topic's subject does not have. */
  readonly followsLostSchema: boolean;
  /** The subject's `lostSchemas` when it was seen. */
  readonly lostSchemas?: number;
}

/** The time for every node to learn of a version, and to append the records that it had already checked. */
export const SETTLE_MS = 10_000;

/** Returns `known` if the subject has not changed. */
export function observe(known: VersionInForce | undefined, subject: ValueSubject, now: number): VersionInForce {
  const { name, versions, erased, lostSchemas } = subject;
  const state = [name, erased, versions.map(({ version, id, deleted }) => [version, id, deleted])];
  const digest = createHash('sha256').update(JSON.stringify(state)).digest('base64');
  const hasNewLoss = lostSchemas > (known?.lostSchemas ?? 0);
  if (known?.digest === digest && !hasNewLoss) return known;
  const isLost = known?.guid !== undefined && !versions.some(({ guid }) => guid === known.guid);
  const guid = versions.findLast(({ deleted }) => deleted !== true)?.guid;
  const followsLostSchema = isLost || hasNewLoss || known?.followsLostSchema === true;
  return { digest, guid, seenAt: now, from: [], followsLostSchema, lostSchemas };
}

/** Notes the ends of the shards that have no first offset yet. `next`: the table's positions. */
export async function settle(
  known: VersionInForce,
  next: Readonly<Record<number, number>>,
  now: number,
  readEnds: () => Promise<readonly (ShardOffsets | undefined)[]>,
): Promise<VersionInForce> {
  // the previous writer's clock may have been ahead
  if (now - known.seenAt < SETTLE_MS) return { ...known, seenAt: Math.min(known.seenAt, now) };
  const from = [...known.from];
  if (from.length < Object.keys(next).length)
    for (const ends of (await readEnds()).slice(from.length)) {
      if (ends === undefined) return known;
      from.push(ends.committed);
    }
  const hasEarlierOffsets = from.some((offset, shard) => (next[shard] ?? 0) < offset);
  return { ...known, from, followsLostSchema: known.followsLostSchema && hasEarlierOffsets };
}
