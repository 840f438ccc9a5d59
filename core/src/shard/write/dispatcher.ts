/**
 * Moves appends from the queue to the open segment's writer: assigns offsets, keeps a few groups in flight, and
 * processes the results. Opening and recovering segments is left to the shard's log, which calls
 * {@link Dispatcher.pump} when it is done.
 */

import { peekHeader } from '../../batch/header.ts';
import { MAX_ABORTED } from '../../batch/transactions/aborted.ts';
import { encodeEnd } from '../../batch/transactions/control-batch.ts';
import { brokenLinkError, isLinkBroken, SlowAppendTimer, STALLED_APPEND_MS } from '../../broker/pipelining.ts';
import { ACCEPTED_APPEND_TIMEOUT_MS, ACCEPTED_UPLOAD_TIMEOUT_MS } from '../../broker/store-waits.ts';
import { forwardWrite, hasOwnAppend, type WriteListener } from '../../engine/built-in-writer.ts';
import { LinkedQueue } from '../../runtime/async/linked-queue.ts';
import { settlesWithin } from '../../runtime/async/timeout.ts';
import { timeToStore } from '../../runtime/deletion-clock.ts';
import { isStorageError, StorageError } from '../../runtime/errors.ts';
import type { TransactionEnd } from '../../shard.ts';
import type { Topic } from '../../topic.ts';
import type { ShardEnvironment } from '../environment.ts';
import { asStorageError } from '../failure.ts';
import type { LogState } from '../log-state.ts';
import type { WaitSet } from '../read/waiter.ts';
import { isStore } from '../space-shortage.ts';
import { checkRoom, checkTransaction } from '../state/admission.ts';
import { endingFor } from '../state/ending.ts';
import { NEW_BATCH } from '../state/producers.ts';
import type { AppendEntry } from './append-entry.ts';
import { AppendQueue } from './append-queue.ts';
import type { ChainRecorder } from './chain-recorder.ts';
import type { Dispatchable } from './dispatch-turns.ts';
import type { OpenSegment } from './open-segment.ts';

/** How often an append is retried after an unexpected refusal before it fails. */
const MAX_ATTEMPTS = 5;
/** An engine that does not answer for this long is reported by `/readyz`. */
const SILENT_ENGINE_MS = 10_000;
/** A producer's later responses wait for a rejection, so it is not delayed for longer than this. */
const CONFIRM_TIMEOUT_MS = 1000;
/** Waiting appends are sent to the engine as one group of up to this size. */
const MAX_GROUP_BYTES = 1024 * 1024;
/** Maximum groups in flight, not counting slow ones. Further appends wait and are grouped. */
const MAX_GROUPS = 4;
/**
 * Once this many bytes have arrived in one event loop turn, dispatch starts early, so that the disk works while the
 * rest arrive.
 */
const EARLY_DISPATCH_BYTES = 64 * 1024;
/** Refusals caused by timing, after which the append is dispatched again. */
const REDISPATCH_CODES = [
  'SEGMENT_MUST_ROLL',
  'OFFSET_MISMATCH',
  'BACKPRESSURE',
  'SEGMENT_SEALED',
  'WRITER_FAILED',
  'FENCED',
] as const;

/** What the dispatcher needs from the shard's log. */
export interface DispatchHost {
  readonly environment: ShardEnvironment;
  readonly recorder: ChainRecorder;
  readonly waiters: WaitSet;
  readonly topic: Topic;
  readonly where: string;
  /** Appends wait, because the log start is about to move to the end. */
  readonly awaitsCut: boolean;
  mustRoll(open: OpenSegment, now: number): boolean;
  /** Seals the open segment, if there is one, and opens the next. */
  rollSegment(): void;
  /** Called when appends are waiting but cannot be dispatched in the current phase. */
  wakeUp(): void;
  writerFailed(open: OpenSegment, error: unknown): void;
  lostOwnership(error: unknown): void;
  /** See `Shard.confirm`. */
  confirm(): Promise<void> | undefined;
  /** Called in the phase `recovering`, once nothing is in flight. */
  recover(): void;
}

/** Entries that went to the writer as one append. */
class Group implements WriteListener {
  readonly entries: readonly AppendEntry[];
  readonly open: OpenSegment;
  /** Whole monotonic ms. */
  readonly sentAt: number;
  behind: Group | undefined;
  readonly #dispatcher: Dispatcher;

  constructor(dispatcher: Dispatcher, entries: readonly AppendEntry[], open: OpenSegment, sentAt: number) {
    this.#dispatcher = dispatcher;
    this.entries = entries;
    this.open = open;
    this.sentAt = Math.floor(sentAt);
  }

  written(): void {
    this.#dispatcher.onAppended(this);
  }

  failed(error: unknown): void {
    this.#dispatcher.onAppendFailed(this.entries, this.open, error);
  }
}

export class Dispatcher implements Dispatchable {
  readonly queue: AppendQueue;
  readonly #host: DispatchHost;
  readonly #state: LogState;
  /** The engine has refused a write with DISK_FULL, and has stored no record since. */
  isOutOfSpace = false;
  /** The next offset to assign. */
  #next = 0;
  #waitingForCredit = false;
  isDue = false;
  isDeferred = false;
  /** Bytes queued since `pumpSoon` last triggered a pump. */
  #bytesSincePump = 0;
  /** Pumps when a group in flight has become slow. */
  #slowTimer: SlowAppendTimer | undefined;
  /** The groups in flight. They settle in order. */
  readonly #sent = new LinkedQueue<Group>();
  /** An append was refused. Its offsets, and those of later appends, are known only once nothing is in flight. */
  #holding = false;

  constructor(host: DispatchHost, state: LogState) {
    this.#host = host;
    this.#state = state;
    this.queue = new AppendQueue(host.environment.tuning.shardWindowBytes, () => host.where);
  }

  /** Fails appends that have waited longer than the recovery timeout. */
  timeOutOverdue(cause: StorageError): void {
    const { clock, tuning } = this.#host.environment;
    this.queue.timeOut(clock.monotonic() - tuning.recoverTimeoutMs, cause);
  }

  /** Answers the callers of appends that wait for the engine or its recovery. */
  timeOutAccepted(): void {
    const { environment, topic } = this.#host;
    const { open } = this.#state;
    if (environment.originOf(topic).isCopy) return;
    const isUpload = open !== undefined && isStore(open.instance);
    const since = environment.clock.monotonic() - (isUpload ? ACCEPTED_UPLOAD_TIMEOUT_MS : ACCEPTED_APPEND_TIMEOUT_MS);
    // the usual case, which must allocate nothing: every busy shard is checked
    if (!this.queue.hasFailed && (this.#sent.first?.sentAt ?? Number.POSITIVE_INFINITY) > since) return;
    const inFlight = this.#sent.toArray().flatMap(({ sentAt, entries }) => (sentAt <= since ? entries : []));
    this.queue.timeOutAccepted(inFlight, since);
  }

  failAll(error: StorageError): void {
    this.queue.failAll(error);
    this.#state.notifyChange();
  }

  /** Set while the engine has not answered an append for so long that an operator should know. */
  get error(): StorageError | undefined {
    const sentAt = this.#sent.first?.sentAt;
    const waited = sentAt === undefined ? 0 : this.#host.environment.clock.monotonic() - sentAt;
    if (waited < SILENT_ENGINE_MS) return undefined;
    const seconds = Math.round(waited / 1000);
    return new StorageError('TIMEOUT', `the engine has not answered an append for ${seconds} s`, {
      where: this.#host.where,
    });
  }

  /** Retention cannot pass an open transaction, so its marker must be stored even on a full disk. */
  get needsMarkerSegment(): boolean {
    return this.isOutOfSpace && this.queue.isMarkerNext;
  }

  /** Sets the end of the log. Nothing may be in flight. */
  startFrom(committed: number): void {
    this.#state.committed = committed;
    this.#next = committed;
    this.#holding = false;
  }

  /**
   * Pumps at the end of this event loop turn, or earlier once enough bytes have arrived. Callers that are notified of a
   * commit append again in the same turn, and the disk need not wait for the last of them.
   */
  pumpSoon(entry: AppendEntry): void {
    this.#bytesSincePump += entry.bytes;
    if (this.#bytesSincePump >= EARLY_DISPATCH_BYTES) {
      this.#bytesSincePump = 0;
      this.pump();
    } else this.#host.environment.turns.add(this, entry.bytes);
  }

  dispatchWaiting(): void {
    this.#bytesSincePump = 0;
    this.pump();
  }

  /** Dispatches waiting appends as far as the phase, the writer's credit and the reserved offsets allow. */
  pump(): void {
    const state = this.#state;
    while (this.queue.hasWaiting && !this.#waitingForCredit) {
      if (!state.is('ready') || this.#host.awaitsCut) {
        this.#host.wakeUp();
        return;
      }
      if (this.#holding || (this.#sent.size >= MAX_GROUPS && this.#mustWaitForGroups())) return;
      const { open } = state;
      const now = this.#host.environment.clock.monotonic();
      if (open === undefined || open.isForMarkers !== this.needsMarkerSegment || this.#host.mustRoll(open, now)) {
        this.#host.rollSegment();
        return;
      }
      const capacity = open.isForMarkers ? 0 : open.remainingBytes(this.#host.topic.settings.segment.bytes);
      const { count, bytes, offsets } = this.queue.next(Math.min(MAX_GROUP_BYTES, capacity));
      const next = this.#next + offsets;
      if (next >= state.reserveAt && this.#host.recorder.isRunningLow(next)) this.#reserve(next);
      if (count === 0 || next > state.reserved || this.#needsCredit(open, bytes)) return;
      this.#dispatch(this.queue.take(count), open, now);
    }
  }

  #mustWaitForGroups(): boolean {
    let group = this.#sent.first;
    for (let left = this.#sent.size; left > MAX_GROUPS; left--) group = group?.behind;
    const { clock } = this.#host.environment;
    const now = clock.monotonic();
    if (now - (this.#sent.first?.sentAt ?? now) >= STALLED_APPEND_MS) return true;
    this.#slowTimer ??= new SlowAppendTimer(clock, () => this.pump());
    return this.#slowTimer.holdsBack(group?.sentAt ?? now);
  }

  #reserve(next: number): void {
    this.#host.recorder.reserve(
      next,
      () => this.pump(),
      (error) => this.#host.lostOwnership(error),
    );
  }

  #needsCredit(open: OpenSegment, bytes: number): boolean {
    const credit = open.writer.ready(bytes);
    if (credit !== undefined) this.#awaitCredit(credit, open);
    return credit !== undefined;
  }

  #awaitCredit(credit: Promise<void>, open: OpenSegment): void {
    this.#waitingForCredit = true;
    credit.then(
      () => {
        this.#waitingForCredit = false;
        this.pump();
      },
      (error: unknown) => {
        this.#waitingForCredit = false;
        this.#host.writerFailed(open, error);
        this.afterSettlement();
      },
    );
  }

  /** Sends the entries to the engine as one append, with one frame and one result for all of them. */
  #dispatch(entries: AppendEntry[], open: OpenSegment, now: number): void {
    const base = this.#next;
    let launched = 0;
    for (const entry of entries) {
      if (!this.#launch(entry)) continue;
      entries[launched++] = entry;
      open.dispatchedBytes += entry.bytes;
    }
    if (launched === 0) return;
    this.#host.recorder.assigned(this.#next - base, now);
    if (launched < entries.length) entries.length = launched;
    const batches = launched === 1 ? (entries[0]?.batches ?? []) : batchesOf(entries);
    const group = new Group(this, entries, open, now);
    this.#sent.push(group);
    const { writer } = open;
    if (hasOwnAppend(writer, open.originals)) writer.submit(batches, base, group);
    else forwardWrite(writer.append(batches, { base }), group);
    const { segment } = this.#host.topic.settings;
    const successors = open.successorsToPrepare(segment.bytes);
    if (successors > 0) this.#prepare(successors);
  }

  /** @throws SEQUENCE_GAP, PRODUCER_FENCED, TRANSACTION_STATE, BACKPRESSURE */
  #checkProducer(entry: AppendEntry): ReturnType<AppendQueue['judge']> {
    const verdict = this.queue.judge(entry, this.#state.derived.producers);
    if (verdict.kind !== 'new' || entry.producerId < 0) return verdict;
    const { derived } = this.#state;
    checkTransaction(entry, entry.extras?.transaction, derived, this.#host);
    checkRoom(entry, this.queue.maxPendingProducers, this.#host.environment.clock, derived, this.#host);
    return verdict;
  }

  /** @returns whether a marker is to be written. @throws PRODUCER_FENCED */
  #prepareMarker(entry: AppendEntry, end: TransactionEnd): boolean {
    const ending = endingFor(end, this.#state.derived);
    if (ending === undefined) {
      this.queue.resolve(entry, this.#state.committed, this.#state.committed, true);
      return false;
    }
    const first = this.#state.derived.transactions.firstOf(end.producerId) ?? this.#next;
    entry.replace(encodeEnd({ ...end, ending, first }, Math.floor(this.#host.environment.clock.wall())));
    return true;
  }

  /** Assigns an entry its offsets, unless it is a duplicate or is rejected. */
  #launch(entry: AppendEntry): boolean {
    try {
      // if the previous append is in flight and fails later, the writer fails this one too
      if (isLinkBroken(entry.link, this.queue)) throw brokenLinkError(this.#host.where);
      if (entry.end !== undefined && !this.#prepareMarker(entry, entry.end)) return false;
      const verdict = entry.end === undefined && !entry.isCopy ? this.#checkProducer(entry) : NEW_BATCH;
      if (verdict.kind === 'new') {
        entry.assign(this.#next, this.#state.epoch);
        this.queue.launch(entry);
        this.#next = entry.next;
        return true;
      }
      this.#host.environment.counters.duplicateBatches.value++;
      if (verdict.kind === 'duplicate') this.queue.resolve(entry, verdict.base, verdict.next, true);
      else this.queue.follow(entry, verdict.entry);
    } catch (error) {
      // a former owner has missed the batches that its successor stored, and clients do not retry after a gap
      const confirmation = isStorageError(error, 'SEQUENCE_GAP') ? this.#host.confirm() : undefined;
      if (confirmation === undefined) this.queue.reject(entry, error);
      else this.queue.rejectLater(entry, this.#errorAfter(confirmation, error));
    }
    return false;
  }

  /** Resolves to `error` if this node is confirmed as the owner, and otherwise to an error that clients retry. */
  async #errorAfter(confirmation: Promise<void>, error: unknown): Promise<unknown> {
    const { environment, where } = this.#host;
    try {
      if (await settlesWithin(environment.clock, CONFIRM_TIMEOUT_MS, confirmation)) return error;
    } catch (cause) {
      return cause;
    }
    return new StorageError('META_UNAVAILABLE', "the shard's owner cannot be confirmed", { where, outcome: 'none' });
  }

  #prepare(count: number): void {
    const target = this.#host.environment.engines.get(this.#host.topic.settings.engine);
    if (target !== undefined)
      this.#host.recorder.prepare(target, this.#state.epoch, count, (error) => this.#host.lostOwnership(error));
  }

  onAppended({ entries, open, sentAt }: Group): void {
    this.#sent.shift();
    const now = timeToStore(this.#host.environment.clock);
    if (!open.isForMarkers) this.isOutOfSpace = false;
    for (const entry of entries) this.#commit(entry, open, now);
    open.checkpoints.storeIfDue(this.#state.committed, this.#state.derived, open.stats, sentAt);
    this.#host.waiters.wake();
    this.afterSettlement();
  }

  #commit(entry: AppendEntry, open: OpenSegment, now: number): void {
    let i = 0;
    for (const batch of entry.batches) {
      const header = peekHeader(batch);
      const { derived } = this.#state;
      open.stats.addAborted(
        entry.isCopy ? derived.replay(header, batch, 0, now) : derived.apply(header, batch, 0, now),
      );
      open.stats.add(header, batch, 0, entry.extras?.dates?.[i++] ?? now);
    }
    if (open.stats.aborted.length >= MAX_ABORTED) open.mustRoll = true;
    this.#state.committed = entry.next;
    this.#host.environment.coldReads.noteHotWork(this.#host.topic);
    this.count(entry.count, entry.bytes, entry.batches.length);
    this.queue.resolve(entry, entry.base, entry.next, false);
  }

  /** Adds stored records to the metrics. */
  count(records: number, bytes: number, batches: number): void {
    const { counters } = this.#host.environment;
    counters.appendedBytes.value += bytes;
    counters.appendedRecords.value += records;
    counters.appendedBatches.value += batches;
    this.#state.records += records;
    this.#state.bytes += bytes;
  }

  onAppendFailed(group: readonly AppendEntry[], open: OpenSegment, error: unknown): void {
    this.#sent.shift();
    const failure = asStorageError(error, this.#host.where);
    if (failure.code === 'DISK_FULL') this.isOutOfSpace = true;
    const isNotApplied = failure.outcome === 'none';
    if (this.#state.is('stopped')) {
      for (const entry of group) this.queue.reject(entry, failure);
    } else if (isNotApplied) {
      this.#holding = true;
      for (const entry of group) open.dispatchedBytes -= entry.bytes;
      if (failure.code === 'SEGMENT_MUST_ROLL') open.mustRoll = true;
      const again = isStorageError(failure, ...REDISPATCH_CODES) && (group[0]?.attempts ?? 0) < MAX_ATTEMPTS;
      for (const entry of group) {
        if (again) this.queue.refuse(entry);
        else this.queue.reject(entry, failure);
      }
    } else {
      for (const entry of group) this.queue.outcomeUnknown(entry);
    }
    if (!isNotApplied || isStorageError(failure, 'WRITER_FAILED', 'FENCED', 'CLOSED', 'IO_ERROR', 'CORRUPT'))
      this.#host.writerFailed(open, error);
    this.afterSettlement();
  }

  /** Called after the writer failed and recovery found `end`. @returns the number of requeued appends */
  recovered(end: number, open: OpenSegment): number {
    const now = timeToStore(this.#host.environment.clock);
    const again = this.queue.resolveUnknown(end, (entry) => this.#commit(entry, open, now));
    this.startFrom(end);
    return again;
  }

  afterSettlement(): void {
    const host = this.#host;
    if (!this.queue.hasInflight) {
      this.#slowTimer?.cancel();
      if (this.#state.is('recovering')) {
        host.recover();
        return;
      }
      if (this.#holding) {
        this.#holding = false;
        this.#next = this.#state.committed;
      }
      host.environment.counters.redispatched.value += this.queue.requeueRefused();
    }
    this.pump();
    this.#state.notifyChange();
  }
}

/** `flatMap` takes ten times as long. */
function batchesOf(entries: readonly AppendEntry[]): Uint8Array[] {
  const all: Uint8Array[] = [];
  for (const { batches } of entries) for (const batch of batches) all.push(batch);
  return all;
}
