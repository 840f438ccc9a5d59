/**
 * Replaces an expired segment with one that has only the records that readers are still owed, at their offsets. A
 * device that sleeps with three messages then keeps those, and not all that was written since.
 */
import { MAX_DECOMPRESSED_BYTES } from '../../batch/codec/codec.ts';
import { isControl, isTransactional, readHeader } from '../../batch/header.ts';
import { RecordCursor, type StoredRecord } from '../../batch/records.ts';
import { filterRecords } from '../../batch/some-records.ts';
import { endingOf } from '../../batch/transactions/control-batch.ts';
import type { SegmentRow } from '../../chain/chain.ts';
import { Pace } from '../../runtime/async/pace.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { isStorageError } from '../../runtime/errors.ts';
import { isDamage } from '../failure.ts';
import type { LogView } from '../log-view.ts';
import { isPinned } from '../pins.ts';
import { batchesIn, type Claim, messagesIn, readerOwed } from '../readers/claims.ts';
import type { Kept } from '../readers/owed-state.ts';
import { keepInLog } from './keep.ts';
import { expiredRows, pinsOn } from './pinned.ts';
import { readRows, rewrite } from './rewrite.ts';

/** A segment is rewritten if that frees at least this part of it. */
const MIN_FREED_SHARE = 0.25;
/** Segments that stay are read again at this rate: one of 128 MiB after 18 hours, and a small one each time. */
const RECHECK_BYTES_PER_MS = 2;
/** The same after a copy that has failed: 27 s. */
const RETRY_BYTES_PER_MS = 5000;
const MAX_READERS = 10;
const OTHER_READERS = 'other readers';

export function isCheckDue(log: LogView, { check }: Kept, claims: readonly Claim[], isFirst: boolean): boolean {
  if (check === undefined || check.dueAt <= log.environment.clock.monotonic()) return true;
  return check.sample === undefined ? isFirst : readerOwed(claims, check.sample) === undefined;
}

/** @returns undefined if nothing is owed and the segment `isFirst`, so that the caller can delete it */
export async function keepOnlyWanted(
  log: LogView,
  row: SegmentRow,
  claims: readonly Claim[],
  isFirst: boolean,
): Promise<Kept | undefined> {
  const { clock } = log.environment;
  const bytesByReader = new Map<string, number>();
  let sample: StoredRecord | undefined;
  let keptBytes = 0;
  const count = (record: StoredRecord, reader: string, bytes: number): void => {
    const name = bytesByReader.has(reader) || bytesByReader.size < MAX_READERS ? reader : OTHER_READERS;
    bytesByReader.set(name, bytes + (bytesByReader.get(name) ?? 0));
    sample = record;
  };
  try {
    for await (const batch of wantedBatches(log, readRows(log, [row], {}), claims, count)) keptBytes += batch.length;
  } catch (error) {
    if (!isDamage(error)) throw error;
    return keepDamaged(log, row, claims, error);
  }
  if (sample === undefined && isFirst) return undefined;
  const isWorthIt = keptBytes <= row.bytes * (1 - MIN_FREED_SHARE) && mayThin(log, row);
  const isPostponed = isWorthIt && !(await replaceWithWanted(log, row, claims));
  const { id, bytes } = log.rows.find(({ base }) => base === row.base) ?? row;
  const dueAt = clock.monotonic() + bytes / (isPostponed ? RETRY_BYTES_PER_MS : RECHECK_BYTES_PER_MS);
  return { id, bytesByReader, check: { dueAt, sample: sample && withoutValue(sample) } };
}

/** Its records may be owed, and the operator may put them back. The segments around it are still freed. */
function keepDamaged(log: LogView, { id, bytes, end }: SegmentRow, claims: readonly Claim[], err: unknown): Kept {
  const { clock, logger } = log.environment;
  logger.warn(
    { shard: log.where, segment: id, err },
    'an expired segment is damaged, and stays because readers may be owed its records. Put its data back, or run: robust-server topic recover TOPIC --accept-loss',
  );
  const reader = claims.find(({ from }) => from < end)?.reader ?? OTHER_READERS;
  const dueAt = clock.monotonic() + bytes / RETRY_BYTES_PER_MS;
  return { id, bytesByReader: new Map([[reader, bytes]]), check: { dueAt, sample: undefined } };
}

/** A failure must not keep the caller from deleting other segments, which may be what makes room for this copy. */
async function replaceWithWanted(log: LogView, row: SegmentRow, claims: readonly Claim[]): Promise<boolean> {
  const { engines, logger } = log.environment;
  const to = engines.get(row.instance);
  if (to === undefined) return false;
  await log.own();
  await keepInLog(log, [row]);
  const transform = (chunks: AsyncIterable<Uint8Array>) => wantedBatches(log, chunks, claims);
  return await rewrite(log, [row], { to, isolated: true, transform, mayUseReserve: true }).catch((err: unknown) => {
    if (isStorageError(err, 'CLOSED', 'NOT_OWNER')) throw err;
    logger.warn({ shard: log.where, err }, 'cannot delete the expired records around those that readers are owed');
    return false;
  });
}

function mayThin(log: LogView, row: SegmentRow): boolean {
  // an undo could not bring single records back
  if (log.store.head.removals !== undefined) return false;
  // an old value would outlive the newer one or the tombstone of its key
  if (log.topic.settings.cleanup !== 'delete') return false;
  // the producer state would be rebuilt from its batches
  if (row === log.rows.at(-1) && row.endState === undefined && (log.open?.stats.batches ?? 0) === 0) return false;
  // the retention may have been raised during the read
  const isExpired = expiredRows(log, deletionTime(log.environment.clock)).includes(row);
  return isExpired && !isPinned(pinsOn(log, 'compact'), row);
}

async function* wantedBatches(
  log: LogView,
  chunks: AsyncIterable<Uint8Array>,
  claims: readonly Claim[],
  found?: (record: StoredRecord, reader: string, bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  const pace = new Pace(log.environment.clock);
  /** The producers whose current transaction is known to have no record that stays, here or in an earlier segment. */
  const emptied = new Set<number>();
  for await (const chunk of chunks) {
    const kept: Uint8Array[] = [];
    for (const batch of batchesIn(chunk)) {
      const header = readHeader(batch, 0);
      if (isControl(header)) {
        if (!emptied.has(header.producerId) || endingOf(batch, 0) !== 'commit') kept.push(batch);
        emptied.add(header.producerId);
        continue;
      }
      const records = await messagesIn(batch);
      const offsets = new Set<number>();
      for (const record of records) {
        const reader = record.offset < log.logStart ? undefined : readerOwed(claims, record);
        const turn = pace.step();
        if (turn !== undefined) await turn;
        if (reader === undefined) continue;
        offsets.add(record.offset);
        found?.(record, reader, batch.length / records.length);
      }
      if (offsets.size === 0) continue;
      if (isTransactional(header)) emptied.delete(header.producerId);
      const isWhole = offsets.size === records.length;
      const cursor = isWhole ? undefined : await RecordCursor.open(batch, 0, MAX_DECOMPRESSED_BYTES);
      kept.push((cursor && (await filterRecords(batch, cursor, ({ offset }) => offsets.has(offset), pace))) ?? batch);
    }
    if (kept.length > 0) yield Buffer.concat(kept);
  }
}

/** A copy that does not hold the buffer of its read. */
function withoutValue({ offset, timestamp, key, headers }: StoredRecord): StoredRecord {
  const copy = (bytes: Uint8Array | null): Uint8Array | null => bytes && Uint8Array.from(bytes);
  const own = headers.map((header) => ({ ...header, value: copy(header.value) }));
  return { offset, timestamp, key: copy(key), value: new Uint8Array(0), headers: own };
}
