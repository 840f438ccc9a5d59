/**
 * One attempt to write the shards of a restored topic. A shard is finished once it has a head row:
 *
 *     delete what earlier attempts left -> borrow the shared segments -> copy the others -> write the rows and the head
 */

import {
  chainPrefix,
  headCodec,
  headKey,
  type SegmentRow,
  segmentCodec,
  segmentIdPrefix,
  segmentKey,
} from '../../chain/chain.ts';
import { borrowed, referencePut } from '../../chain/references.ts';
import { META_LIMITS } from '../../meta/port.ts';
import type { Put } from '../../meta/put-all.ts';
import { pagesOf } from '../../meta/rows-of.ts';
import { skipsFor } from '../../recovery/skips.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import { splitBySize } from '../../runtime/split-by-size.ts';
import { isArchiveTier } from '../../settings/tiers.ts';
import { instanceOf, ownDisk, type ShardEnvironment } from '../../shard/environment.ts';
import type { Topic } from '../../topic.ts';
import type { SnapshotFolder } from '../folder.ts';
import type { SavedShard } from '../format.ts';
import { forEachConcurrently } from '../jobs.ts';
import { indexesOf } from '../live-topics.ts';
import { SEQS_PER_ATTEMPT } from '../restore.ts';
import { type RestoreShardOptions, restoreShard } from '../restore-shard.ts';
import { durableEngine } from '../restored-settings.ts';
import type { RestoreRow } from './restore-row.ts';
import { findSources } from './shard-sources.ts';
import type { Source } from './source.ts';

/** Clients of other topics share this node's event loop and engines. */
const SHARD_CONCURRENCY = 2;
const BYTES_PER_MS = (32 * 2 ** 20) / 1000;
/** A borrowed segment takes four operations, and twice the bytes of its row. */
const ROWS_PER_COMMIT = 30;
const BYTES_PER_COMMIT = META_LIMITS.bytes / 4;
const PROGRESS_MS = 1000;

export interface Attempt extends Source {
  /** Where the shards of the original have ended, if the copy gets its name and the cluster still knows that. */
  readonly used: readonly SavedShard[] | undefined;
  readonly environment: ShardEnvironment;
  readonly folder: SnapshotFolder;
  readonly job: RestoreRow;
  readonly topic: Topic;
  readonly signal: AbortSignal;
}

/** @returns each shard's offset for its first new record */
export async function writeShards(attempt: Attempt): Promise<number[]> {
  const { environment, job, topic } = attempt;
  const { meta, clock } = environment;
  const ends: number[] = [];
  let [copiedBytes, reportAt] = [0, clock.monotonic() + PROGRESS_MS];
  const restored = (bytes: number): void => {
    copiedBytes += bytes;
    if (clock.monotonic() < reportAt) return;
    reportAt = clock.monotonic() + PROGRESS_MS;
    job.change({ copiedBytes }).catch(() => {}); // the next commit fails in the same way
  };
  let freeAt = 0;
  const pace = (bytes: number): Promise<void> => {
    const waitMs = Math.max(0, freeAt - clock.monotonic());
    freeAt = clock.monotonic() + waitMs + bytes / BYTES_PER_MS;
    return waitMs < 1 ? Promise.resolve() : sleep({ clock, signal: attempt.signal }, Math.floor(waitMs));
  };
  await forEachConcurrently(
    indexesOf(topic),
    SHARD_CONCURRENCY,
    { clock, signal: attempt.signal },
    async (shard, signal) => {
      const head = await meta.get(headKey(topic.id, shard));
      if (head !== undefined)
        for (const { bytes } of attempt.segments.get(shard)?.flatMap((one) => one.chunks) ?? []) restored(bytes);
      ends[shard] = head
        ? headCodec.decode(head.value, head.key).reserved
        : await writeShard({ ...attempt, signal }, shard, { restored, pace });
    },
  );
  return ends;
}

async function writeShard(
  attempt: Attempt,
  shard: number,
  progress: Required<Pick<RestoreShardOptions, 'restored' | 'pace'>>,
): Promise<number> {
  const { environment, job, topic, folder, signal } = attempt;
  const { engines, cluster, clock, random } = environment;
  const { plan, sources, shared } = await findSources(environment, attempt, shard);
  const firstSeq = (Math.ceil(plan.listed.nextSeq / SEQS_PER_ATTEMPT) + job.value.tries) * SEQS_PER_ATTEMPT;
  if (job.value.tries > 1) await deleteLeftovers(attempt, shard, firstSeq);
  const putOf = (row: SegmentRow): Put => ({
    key: segmentKey(topic.id, shard, row.seq),
    value: segmentCodec.encode(row),
  });
  const inCommits = <One>(all: readonly One[], rowOf: (one: One) => SegmentRow) =>
    splitBySize(all, BYTES_PER_COMMIT, (one) =>
      Math.max(putOf(rowOf(one)).value.length, BYTES_PER_COMMIT / ROWS_PER_COMMIT),
    );
  for (const some of inCommits(shared, ({ row }) => row)) {
    const rows = some.map(({ row }) => row);
    const puts = [...borrowed(topic.id, shard, rows).map(referencePut), ...rows.map(putOf)];
    await job.change({}, { guards: some.flatMap(({ guards }) => guards), puts });
  }
  const now = Math.floor(clock.wall());
  const elapsedMs = Math.max(0, now - job.value.from.takenAt);
  const { settings } = topic;
  const engineFor = (name: string) =>
    instanceOf(environment, durableEngine(isArchiveTier(settings, name) ? name : settings.engine, engines, !!cluster));
  const { head, rows } = await restoreShard(plan, {
    folder,
    archives: sources,
    abortsOpen: true,
    skipsOffsets: true,
    nextOffset: nextOffsetOf(attempt, shard),
    skips: skipsFor('snapshot', { ms: elapsedMs }),
    topic,
    index: shard,
    firstSeq,
    now,
    elapsedMs,
    random,
    signal,
    engineFor,
    ...progress,
  });
  const onDisk = (row: SegmentRow): SegmentRow =>
    row.state === 'LOST' ? row : { ...row, ...ownDisk(environment, instanceOf(environment, row.instance)) };
  for (const some of inCommits(rows.map(onDisk), (row) => row)) await job.change({}, { puts: some.map(putOf) });
  await job.change({ failures: 0 }, { puts: [{ key: headKey(topic.id, shard), value: headCodec.encode(head) }] });
  return head.reserved;
}

/** Under another name, no client has offsets. A gap of one ends the transactions that are open. */
function nextOffsetOf({ saved, used, topic }: Attempt, shard: number): number | undefined {
  const { end = 0, openFrom } = saved.shards[shard] ?? {};
  const last = topic.name === saved.name ? used?.[shard] : { end, staleSince: undefined };
  if (last === undefined || last.staleSince !== undefined) return undefined;
  return Math.max(last.end, openFrom === undefined ? end : end + 1);
}

/** Spares higher sequence numbers, because a node that was frozen here may have been replaced. */
async function deleteLeftovers({ environment, job, topic }: Attempt, shard: number, firstSeq: number): Promise<void> {
  const limit = ROWS_PER_COMMIT;
  for await (const { entries } of pagesOf(environment.meta, { prefix: chainPrefix(topic.id, shard), limit }))
    await job.change({}, { deletes: entries.map(({ key }) => key) });
  const prefix = `${segmentIdPrefix(topic.id)}${shard}-`;
  for (const { engine } of environment.engines.values())
    for (let ids = await engine.list({ prefix, limit }); ids.length > 0;) {
      for (const id of ids) if (Number(id.slice(prefix.length)) < firstSeq) await engine.delete(id);
      ids = await engine.list({ prefix, limit, after: ids.at(-1) ?? '' });
    }
}
