/**
 * Turns what Meta and the engines hold after a crash, a writer failure or a takeover into a chain of sealed segments.
 * In chain order, each segment is fenced, its end is found, and it is sealed. Nothing here writes to Meta: the caller
 * commits the result.
 */
import { forEachBatch } from '../../batch/check.ts';
import { type BatchHeader, isControl, nextOffset } from '../../batch/header.ts';
import { type AbortedTransaction, MAX_ABORTED } from '../../batch/transactions/aborted.ts';
import { endingOf, firstOffsetOf, transactionOf } from '../../batch/transactions/control-batch.ts';
import { type HeadRow, isUnsealed, liveSegments, lostRow, type SegmentRow, SegmentStats } from '../../chain/chain.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import type { SegmentReader } from '../../engine.ts';
import { nodeDown } from '../../membership/errors.ts';
import { deletionTime, timeToStore } from '../../runtime/deletion-clock.ts';
import { isStorageError, StorageError } from '../../runtime/errors.ts';
import { instanceOf, isUnconfigured, openSealed, remoteDiskOf, type ShardEnvironment } from '../environment.ts';
import { readableChunks, unlessDamaged } from '../read/readable.ts';
import { OpenTransactions } from '../state/open-transactions.ts';
import type { Producers } from '../state/producers.ts';
import { ShardState } from '../state/shard-state.ts';
import { shortSegmentError } from './acknowledged-end.ts';
import { type CheckpointState, decodeSegmentCheckpoint } from './segment-checkpoint.ts';

/**
 * An encoded state of up to this size is also stored in the chain row, so that appends can resume without reading the
 * segment.
 */
export const END_STATE_BYTES = 2048;
const REPLAY_READ_BYTES: number = 1024 * 1024;

export interface Recovered {
  /** Ordered by base, without segments that never held data. */
  readonly rows: readonly SegmentRow[];
  readonly changed: readonly SegmentRow[];
  readonly dropped: readonly SegmentRow[];
  readonly lostOffsets: number;
  /** The shard state at the end of each segment that had to be replayed, by segment id. */
  readonly endStates: EndStates;
}

export type EndStates = ReadonlyMap<string, ShardState>;

interface RecoveryOptions {
  readonly epoch: number;
  readonly acceptLoss: boolean;
  /** A replayed segment is as old as its newest record. */
  readonly isDatedByRecords?: boolean;
  /** Allocates a sequence number and id for a new row. */
  takeSeq(): Pick<SegmentRow, 'seq' | 'id'>;
}

interface SettleContext extends RecoveryOptions {
  readonly endStates: Map<string, ShardState>;
  /** The ids of segments that may have lost their tail. */
  readonly short: Set<string>;
  readonly hasLocalCopy: boolean;
}

/**
 * Seals every unsealed row under `epoch`. Rows of an instance whose storage medium is gone become LOST if the instance
 * is not durable (durability `none`) or the operator has accepted the loss. Otherwise this throws SEGMENT_LOST.
 */
export async function recoverChain(
  environment: ShardEnvironment,
  rows: readonly SegmentRow[],
  head: HeadRow,
  options: RecoveryOptions,
): Promise<Recovered> {
  const settled: { readonly was: SegmentRow; readonly now: SegmentRow }[] = [];
  const dropped: SegmentRow[] = [];
  const endStates = new Map<string, ShardState>();
  const truncated = new Set<string>();
  const copies = rows.filter((row) => row.kept === true);
  for (const row of [...rows].sort((a, b) => a.seq - b.seq)) {
    const hasLocalCopy = copies.some(({ base, end }) => base >= row.base && end <= row.end);
    const now = await settle(environment, row, { ...options, endStates, short: truncated, hasLocalCopy });
    if (now === undefined) dropped.push(row);
    else settled.push({ was: row, now });
    if (now?.state === 'SEALED' && truncated.has(row.id))
      settled.push({ was: row, now: gapAfter(now, options.takeSeq()) });
  }
  const kept: SegmentRow[] = [];
  const changed: SegmentRow[] = [];
  let lostOffsets = 0;
  let covered = head.logStart;
  for (const [index, { was, now }] of settled.entries()) {
    const row = now.state === 'LOST' && now.end < 0 ? withBounds(now, covered, settled.slice(index + 1), head) : now;
    if (row.state === 'LOST' && row.base === row.end) {
      dropped.push(row);
      continue;
    }
    if (row.state === 'LOST' && was.state !== 'LOST') lostOffsets += row.end - row.base;
    if (row.state !== 'DELETING') covered = Math.max(covered, row.end);
    kept.push(row);
    // gaps come first, so that across several commits a truncated segment is never sealed before its gap is stored
    if (row.id !== was.id) changed.unshift(row);
    else if (row !== was) changed.push(row);
  }
  kept.sort((a, b) => a.base - b.base);
  return { rows: kept, changed, dropped, lostOffsets, endStates };
}

/** A row for the lost tail of a segment, whose offsets must not be reused. */
export function gapAfter(
  row: Pick<SegmentRow, 'instance' | 'incarnation' | 'epoch' | 'appendMaxTs' | 'end'>,
  { seq, id }: Pick<SegmentRow, 'seq' | 'id'>,
): SegmentRow {
  const { instance, incarnation, epoch, appendMaxTs, end: base } = row;
  const empty = { bytes: 0, crc: 0, minTs: -1, maxTs: -1 };
  return { seq, id, state: 'LOST', instance, incarnation, epoch, appendMaxTs, base, end: -1, ...empty };
}

/**
 * Sets the offset range of a lost open segment. It may have held any offset up to the base of the next existing
 * segment, or up to the reserved offset.
 */
function withBounds(
  row: SegmentRow,
  covered: number,
  laterRows: readonly { readonly now: SegmentRow }[],
  head: HeadRow,
): SegmentRow {
  const base = row.base >= 0 ? row.base : covered;
  const next = laterRows.reduce((end, { now }) => (now.base >= base ? Math.min(end, now.base) : end), head.reserved);
  return { ...row, base, end: Math.max(base, next) };
}

/** The lost segments at the very start of the log. The log start moves past them. */
export function leadingLostSegments(rows: readonly SegmentRow[], logStart: number): SegmentRow[] {
  const lost: SegmentRow[] = [];
  let start = logStart;
  // a segment is kept only for its producer state, and the lost row after it must stay to show that this state is
  // outdated
  if (rows.some((row) => row.state === 'SEALED' && row.end <= logStart)) return lost;
  for (const row of rows) {
    if (row.state === 'DELETING' || row.end <= start) continue;
    if (row.state !== 'LOST' || row.skipped || row.leftBy || row.base > start) break;
    start = row.end;
    lost.push(row);
  }
  return lost;
}

/** Returns the row as sealed or lost, or `undefined` if its segment never held data. */
async function settle(
  environment: ShardEnvironment,
  row: SegmentRow,
  options: SettleContext,
): Promise<SegmentRow | undefined> {
  if (row.state === 'LOST' || row.state === 'DELETING') return row;
  const node = remoteDiskOf(environment, row);
  const isGivenUp = node !== undefined && environment.cluster?.stateOf(node) === 'removed';
  if (node !== undefined && !isGivenUp) {
    if (isUnsealed(row)) throw nodeDown(row.id, node);
    return row;
  }
  // give-up.ts stores it again
  if (options.acceptLoss && options.hasLocalCopy) return row;
  if (options.acceptLoss && isUnconfigured(environment, row.instance)) return lostRow(row);
  const instance = instanceOf(environment, row.instance);
  const mediumGone = isGivenUp || instance.engine.incarnation !== row.incarnation;
  const mayLose = isGivenUp || instance.capabilities.durability === 'none' || options.acceptLoss;
  if (!isUnsealed(row)) {
    if (!mediumGone || !mayLose) return row; // a read will report any loss
    return lostRow(row);
  }
  if (!mediumGone) {
    try {
      return await seal(environment, instance, row, options);
    } catch (error) {
      if (row.state === 'PREPARED' && neverCreated(error, instance)) return undefined;
      const isGone = isStorageError(error, 'SEGMENT_UNKNOWN', 'SEGMENT_LOST');
      const isGivenUp = options.acceptLoss && isStorageError(error, 'CORRUPT');
      if (!isGivenUp && !(isGone && mayLose)) throw toSegmentLostError(error, row);
    }
  } else if (!mayLose) {
    throw new StorageError(
      'SEGMENT_LOST',
      `the storage of instance ${row.instance} is not the one that held the segment`,
      {
        where: row.id,
        hint: 'Put the old disk back, or give up what was on it',
      },
    );
  }
  return { ...row, state: 'LOST', end: -1 };
}

/**
 * Whether the error means that the segment was never created. A non-durable engine with an unchanged incarnation has
 * lost nothing, even if it reports SEGMENT_LOST.
 */
function neverCreated(error: unknown, instance: EngineInstance): boolean {
  if (isStorageError(error, 'SEGMENT_UNKNOWN')) return true;
  return instance.capabilities.durability === 'none' && isStorageError(error, 'SEGMENT_LOST');
}

async function seal(
  environment: ShardEnvironment,
  instance: EngineInstance,
  row: SegmentRow,
  { epoch, acceptLoss, isDatedByRecords, endStates, short: truncated }: SettleContext,
): Promise<SegmentRow | undefined> {
  const request = { epoch, ...(acceptLoss && { acceptLoss }) };
  const { end, checkpoint, mayBeShort: isAbandoned = false } = await instance.engine.recover(row.id, request);
  const { acknowledged = 0 } = row;
  if (end < acknowledged && !acceptLoss && instance.capabilities.durability !== 'none')
    throw shortSegmentError(row.id, end, acknowledged);
  const mayBeShort = isAbandoned || end < acknowledged;
  if (mayBeShort) truncated.add(row.id);
  const reader = await instance.engine.openReader(row.id);
  try {
    const { base } = reader.offsets();
    if (base === end) return mayBeShort ? { ...row, state: 'LOST', end: -1 } : undefined;
    const now = timeToStore(environment.clock);
    const checkpointState = checkpoint && decodeSegmentCheckpoint(row.id, checkpoint);
    const replay = acceptLoss ? replayReadable : replaySegment;
    const { state, stats } = await replay(reader, row.id, { from: base, end }, now, checkpointState);
    if (isDatedByRecords && stats.minTs > 0) stats.appendMaxTs = Math.min(stats.appendMaxTs, stats.maxTs);
    endStates.set(row.id, state);
    return sealedRow({ ...row, base }, end, stats, state, deletionTime(environment.clock));
  } finally {
    await reader.close();
  }
}

/** The chain row of a segment that is sealed at `end`. */
export function sealedRow(
  { acknowledged: _, ...row }: SegmentRow,
  end: number,
  stats: SegmentStats,
  state: ShardState,
  now: number,
): SegmentRow {
  const endState = state.encode(now);
  return {
    ...row,
    ...stats.fields(),
    state: 'SEALED',
    end,
    ...(state.transactions.oldest === undefined
      ? {}
      : { openFrom: state.transactions.oldest, uncommitted: state.transactions.list().slice(0, MAX_ABORTED) }),
    ...(endState.length <= END_STATE_BYTES ? { endState: Buffer.from(endState).toString('base64') } : {}),
  };
}

/** Replays a segment to compute its end state and its statistics. Starts from `checkpointState`, if there is one. */
export async function replaySegment(
  reader: Pick<SegmentReader, 'state' | 'read'>,
  where: string,
  range: { readonly from: number; readonly end: number },
  now: number,
  checkpointState?: CheckpointState,
): Promise<{ state: ShardState; stats: SegmentStats }> {
  const state = checkpointState?.state ?? ShardState.decode(await reader.state(), where);
  const stats = checkpointState?.stats ?? new SegmentStats();
  for await (const { header, bytes, at } of batchesOf(reader, {
    from: checkpointState?.at ?? range.from,
    end: range.end,
  })) {
    stats.addAborted(state.replay(header, bytes, at, now));
    stats.add(header, bytes, at, now);
  }
  return { state, stats };
}

/**
 * Like {@link replaySegment}, but skips damage. That may hold markers, so a transaction that is open there counts as
 * aborted, unless a later marker is known to commit that very one.
 */
async function replayReadable(
  ...[reader, where, { from, end }, now, checkpointState]: Parameters<typeof replaySegment>
): ReturnType<typeof replaySegment> {
  let state = checkpointState?.state ?? ShardState.decode(await reader.state(), where);
  const stats = checkpointState?.stats ?? new SegmentStats();
  let next = checkpointState?.at ?? from;
  /** Each with the lowest number that it can have. */
  let hidden: (readonly [AbortedTransaction, number])[] = [];
  const skipTo = (offset: number): void => {
    if (offset === next) return;
    for (const open of state.transactions.list())
      hidden.push([{ ...open, last: next }, state.producers.lastEndedTransactionOf(open.producerId) + 1]);
    stats.appendMaxTs = Math.floor(now);
    state = new ShardState();
  };
  const source = { base: next, end, read: reader.read.bind(reader) };
  for await (const { base, end: chunkEnd, bytes } of readableChunks([source], source)) {
    skipTo(base);
    forEachBatch(bytes, (header, at) => {
      stats.addAborted(state.replay(header, bytes, at, now));
      stats.add(header, bytes, at, now);
      if (hidden.length === 0 || !isControl(header) || endingOf(bytes, at) !== 'commit') return;
      const [number, began = Number.POSITIVE_INFINITY] = [transactionOf(bytes, at), firstOffsetOf(bytes, at)];
      hidden = hidden.filter(
        ([{ producerId, first }, lowest]) => producerId !== header.producerId || (began > first && number !== lowest),
      );
    });
    next = chunkEnd;
  }
  skipTo(end);
  for (const [transaction] of hidden) stats.addAborted(transaction);
  stats.aborted.sort((a, b) => a.last - b.last);
  return { state, stats };
}

/** Every batch of a range of a segment, in order. */
export async function* batchesOf(
  reader: Pick<SegmentReader, 'read'>,
  range: { readonly from: number; readonly end: number },
  firstReadBytes: number = REPLAY_READ_BYTES,
): AsyncGenerator<{ header: BatchHeader; bytes: Uint8Array; at: number }> {
  for (let from = range.from; from < range.end;) {
    const { bytes, next } = await reader.read(from, {
      maxBytes: from === range.from ? firstReadBytes : REPLAY_READ_BYTES,
    });
    const found: { header: BatchHeader; at: number }[] = [];
    forEachBatch(bytes, (header, at) => void found.push({ header, at }));
    for (const { header, at } of found) if (nextOffset(header) > from) yield { header, bytes, at };
    if (next <= from) return;
    from = next;
  }
}

/** The shard state at the end of the chain, derived from the newest segment or its local copy. */
export async function stateAtEnd(
  environment: ShardEnvironment,
  rows: readonly SegmentRow[],
  { endStates, acceptLoss }: { readonly endStates?: EndStates; readonly acceptLoss: boolean },
): Promise<ShardState> {
  const newest = liveSegments(rows).findLast(({ skipped }) => !skipped);
  if (newest?.state !== 'SEALED') return stateAfterGap(newest?.hasOutcomes && newest);
  const known = endStates?.get(newest.id);
  if (known !== undefined) return known;
  if (newest.endState !== undefined) return ShardState.decode(Buffer.from(newest.endState, 'base64'), newest.id);
  const stateAfter = async (row: SegmentRow, replay = replaySegment): Promise<ShardState> => {
    const reader = await openSealed(environment, row);
    try {
      return (await replay(reader, row.id, { from: row.base, end: row.end }, timeToStore(environment.clock))).state;
    } finally {
      await reader.close();
    }
  };
  const copy = rows.find(({ kept, end }) => kept === true && end === newest.end);
  // as in a read, the tier stands in for a local copy that fails
  const copied = copy && (await stateAfter(copy).catch(() => undefined));
  if (copied !== undefined || !acceptLoss) return copied ?? (await stateAfter(newest));
  if (isUnconfigured(environment, newest.instance)) return stateAfterGap(newest);
  return stateAfterGap(newest, (await unlessDamaged(stateAfter(newest, replayReadable)))?.producers);
}

/** Transactions that are known to be open after lost records stay open, so that their markers decide on them. */
export function stateAfterGap(row: Pick<SegmentRow, 'uncommitted'> | undefined, producers?: Producers): ShardState {
  return new ShardState(producers, OpenTransactions.of(row?.uncommitted ?? []));
}

function toSegmentLostError(error: unknown, row: SegmentRow): unknown {
  if (!isStorageError(error, 'SEGMENT_UNKNOWN')) return error;
  return new StorageError('SEGMENT_LOST', 'Meta knows the segment, its engine does not', {
    where: row.id,
    hint: 'The disk may have been restored from an older backup. Put the newer one back, or serve the rest: robust-server topic recover TOPIC --accept-loss',
    cause: error,
  });
}
