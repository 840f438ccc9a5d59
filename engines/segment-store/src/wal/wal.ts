import { crc32c } from '@node-rs/crc32';
import type { Clock, StorageError, Timer } from '@robustmq/core';
import { crc32cSmall } from '@robustmq/core/internal/batch';
import { Condition, LinkedQueue } from '@robustmq/core/internal/runtime';
import type { FromWorker } from './channel.ts';
import type { FilePreparer } from './file-preparer.ts';
import { BATCH_HEAD_BYTES, entryBytes, HeaderWriter, KIND } from './frames.ts';
import { ZERO_BYTES } from './group-writer.ts';
import { ReadyQueue } from './ready-queue.ts';
import type { Progress, Ring } from './ring.ts';
import type { WalFiles } from './wal-files.ts';
import type { WalWorker } from './wal-worker.ts';

/** A waiter for an entry to become durable. Waiters settle in log order. */
export interface Pending {
  /** End position of its entry in the log. */
  end: number;
  behind?: Pending | undefined;
  durable(): void;
  failed(error: StorageError): void;
}

/** Where reading must begin to see all entries from a position on. */
export interface WalPlace {
  readonly position: number;
  readonly sequence: number;
  readonly offset: number;
}

export interface WalOptions {
  readonly ring: Ring;
  readonly worker: WalWorker;
  readonly files: WalFiles;
  readonly preparer: FilePreparer;
  readonly clock: Clock;
  readonly generation: number;
  readonly position: number;
  readonly markIdleMs: number;
  /** Called when a write has failed, before all pending entries are rejected. Returns the error to reject them with. */
  onFailure(code: string, detail: string): StorageError;
  onFull(detail: string): void;
  /** Called when the log starts to refuse all entries. Unless `isFinal`, the next checkpoint resumes it. */
  onDead(error: StorageError, isFinal: boolean): void;
  onResumed?(): void;
  /** Called after each group. */
  onProgress(): void;
}

/** After this many failed writes in a row, the fault is taken to be the disk's and not that of one file. */
const MAX_FAILURES_IN_A_ROW = 4;

/** Maximum number of entries settled before yielding to the event loop. */
const MAX_SETTLED_PER_TICK = 1024;

/**
 * The next file is prepared only after `fileBytes / PREPARE_AFTER_DIVISOR` bytes have been written to the current one,
 * so that a nearly idle node does not write zeros.
 */
const PREPARE_AFTER_DIVISOR = 16;

/**
 * The main thread's end of the WAL. Copies entries into the ring, and settles them when the worker reports them
 * durable.
 */
export class Wal {
  readonly #options: WalOptions;
  readonly #ring: Ring;
  readonly #header = new HeaderWriter();
  readonly #ready: ReadyQueue;
  readonly #pending = new LinkedQueue<Pending>();
  #position: number;
  #durable: WalPlace;
  /** The worker's last observed progress. Entries below #durable have also been settled. */
  readonly #lastProgress: Progress = { turn: 0, behind: 0, sequence: 0, offset: 0 };
  #lastProgressEnd: number;
  #isSettling = false;
  #publishing = false;
  #markTimer: Timer | undefined;
  /** The end of the last entry that was not a mark. */
  #dataEnd = 0;
  readonly #idle = new Condition();
  #closed = false;
  #dead: StorageError | undefined;
  #hasThread = true;
  #failuresInARow = 0;
  /** The worker is waiting for disk space. */
  #isDiskFull = false;
  #shutdownError: StorageError | undefined;
  /** The log has filled a file. */
  #hasLeftFirstFile = false;
  /** The files up to this sequence number are left before they are full. */
  #leaveThrough = 0;
  /** Preparing a file has failed, so it is not retried immediately. */
  #prepareFailed = false;

  constructor(options: WalOptions) {
    this.#options = options;
    this.#ring = options.ring;
    this.#position = options.position;
    this.#durable = { position: options.position, sequence: 0, offset: 0 };
    this.#lastProgressEnd = options.position;
    this.#ready = new ReadyQueue(options.ring);
    options.ring.buffer.onReleased = () => this.#ready.wake();
    options.worker.listen((message) => this.#onMessage(message));
    this.#grant();
  }

  /** End position of the last entry. */
  get position(): number {
    return this.#position;
  }

  /** Everything before this position is durable and settled. */
  get durable(): WalPlace {
    return this.#durable;
  }

  /** Set while nothing can be written: until a checkpoint replaces the failed files, or for good without a thread. */
  get dead(): StorageError | undefined {
    return this.#dead;
  }

  hasRoom(bodyBytes: number): boolean {
    return this.#ring.fits(entryBytes(bodyBytes));
  }

  /**
   * Returns `undefined` if an entry of this size fits now, otherwise a promise that resolves when it may fit. Rejects
   * if the log fails meanwhile.
   */
  room(bodyBytes: number): Promise<void> | undefined {
    // do not overtake earlier waiters
    return this.#ready.empty && this.hasRoom(bodyBytes) ? undefined : this.#ready.wait(entryBytes(bodyBytes));
  }

  /**
   * Writes one append to the ring, which must have space for it. `pending` settles later.
   * @returns the address of the batches in the log buffer, where they are at least until then
   */
  append(
    number: number,
    epoch: number,
    offset: number,
    count: number,
    batches: readonly Uint8Array[],
    bytes: number,
    pending: Pending,
  ): number {
    let crc = 0;
    // `for…of` allocates its iterator and results here
    for (let at = 0; at < batches.length; at++) crc = crc32cSmall(batches[at] ?? EMPTY_BYTES, 0, BATCH_HEAD_BYTES, crc);
    this.#writeHeader(KIND.append, batches.length, number, epoch, offset, count, bytes, crc);
    const { address } = this.#ring;
    for (let at = 0; at < batches.length; at++) this.#ring.write(batches[at] ?? EMPTY_BYTES);
    this.#finish(bytes, pending);
    return address;
  }

  /** Writes any other kind of entry, waiting for space if necessary. Resolves when it is durable. */
  async write(
    kind: Exclude<keyof typeof KIND, 'append'>,
    fields: { readonly number: number; readonly epoch: number; readonly offset: number },
    body: Uint8Array = EMPTY_BYTES,
    onDurable: () => void = () => {},
  ): Promise<void> {
    let wait = this.room(body.length);
    while (wait !== undefined) {
      await wait;
      // another writer may have taken the space since the wake-up
      wait = this.hasRoom(body.length) ? undefined : this.room(body.length);
    }
    await this.writeNow(kind, fields, body, onDurable);
  }

  /** Like {@link write}, when the ring is known to have space. `onDurable` runs in log order. */
  writeNow(
    kind: Exclude<keyof typeof KIND, 'append'>,
    fields: { readonly number: number; readonly epoch: number; readonly offset: number },
    body: Uint8Array = EMPTY_BYTES,
    onDurable: () => void = () => {},
  ): Promise<void> {
    // an operation started before close may get here after the worker has stopped or stalled, and would never settle
    const refusal = this.#dead ?? (this.#closed || this.#isDiskFull ? this.#shutdownError : undefined);
    if (refusal !== undefined) return Promise.reject(refusal);
    return new Promise((resolve, reject) => {
      this.#writeHeader(KIND[kind], 0, fields.number, fields.epoch, fields.offset, 0, body.length, crc32c(body));
      this.#ring.write(body);
      this.#finish(body.length, {
        end: 0,
        behind: undefined,
        durable: () => {
          onDurable();
          resolve();
        },
        failed: reject,
      });
    });
  }

  /**
   * From now on, writes that find the disk full or come after {@link close} fail with `error` instead of waiting.
   * Resolves when nothing is in flight.
   */
  stopWaiting(error: StorageError): Promise<void> {
    this.#shutdownError = error;
    if (this.#isDiskFull) this.#failAll(error);
    return this.#settled();
  }

  #settled(): Promise<void> {
    if (this.#pending.size === 0) return Promise.resolve();
    return this.#idle.wait();
  }

  /** Resolves when all entries currently in flight have succeeded or failed. */
  settledSoFar(): Promise<void> {
    if (this.#pending.size === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#pending.push({ end: this.#position, behind: undefined, durable: resolve, failed: () => resolve() });
    });
  }

  /** Gives the worker files again after some have become free. */
  filesReleased(): void {
    this.#prepareFailed = false;
    if (this.#dead !== undefined) {
      if (!this.#hasThread || this.#options.files.hasRetired) return;
      this.#dead = undefined;
      this.#options.onResumed?.();
    }
    this.#grant();
  }

  /** Moves the log one file further if it is not past this one yet, and if another file is available. */
  async leave(sequence: number): Promise<void> {
    if (this.#durable.sequence > sequence) return;
    const { files, worker } = this.#options;
    const file = worker.grantsOut < 2 ? (files.grant() ?? files.grantEmpty()) : undefined;
    if (file !== undefined) worker.send({ kind: 'file', file });
    this.#leaveThrough = sequence;
    worker.send({ kind: 'leave', sequence });
    await this.write('mark', { number: 0, epoch: 0, offset: 0 });
  }

  retryRoom(): void {
    this.#options.worker.send({ kind: 'retry' });
  }

  /**
   * Resumes a log that ran out of space while the disk still counts as full. Seals and deletions wait behind
   * its entries, so otherwise retention could not free the reserve. Half of the free space is left to Meta.
   */
  retryWithin(freeBytes: number): void {
    const waitingBytes = this.#position - this.#durable.position;
    if (this.#isDiskFull && 2 * (waitingBytes + ZERO_BYTES) <= freeBytes) this.retryRoom();
  }

  /** Rejects all waiters for space, since their writers may have failed. */
  failWaiting(error: StorageError): void {
    this.#ready.fail(error);
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#options.preparer.stop();
    await this.#settled();
    this.#markTimer?.cancel();
    this.#markTimer = undefined;
    await this.#options.worker.stop();
  }

  #writeHeader(
    kind: number,
    parts: number,
    number: number,
    epoch: number,
    offset: number,
    count: number,
    bodyBytes: number,
    bodyCrc: number,
  ): void {
    const { generation } = this.#options;
    this.#header.entry(kind, parts, generation, this.#position, number, epoch, offset, count, bodyBytes, bodyCrc);
    this.#ring.write(this.#header.entryBytes);
  }

  #finish(bodyBytes: number, pending: Pending): void {
    const bytes = entryBytes(bodyBytes);
    this.#ring.skip((8 - (bodyBytes & 7)) & 7);
    this.#position += bytes;
    pending.end = this.#position;
    this.#pending.push(pending);
    this.#dataEnd = this.#position;
    if (this.#ring.isWaitedFor) this.#ring.publish();
    if (this.#publishing) return;
    // publish after the microtasks already queued, so that their appends join the same group
    this.#publishing = true;
    queueMicrotask(this.#publish);
  }

  readonly #publish = (): void => {
    this.#publishing = false;
    this.#ring.publish();
  };

  #onMessage(message: FromWorker): void {
    const { files } = this.#options;
    if (message.kind === 'progress') {
      if (this.#isSettling) return;
      // defer: a steady stream of messages would otherwise starve the event loop
      this.#isSettling = true;
      setImmediate(this.#settleTick);
      return;
    }
    if (message.kind === 'left') {
      files.left(message.sequence, message.zeroedBytes);
      this.#hasLeftFirstFile ||= message.sequence > this.#leaveThrough;
      this.#prepareFailed = false;
      this.#grant();
    } else if (message.kind === 'full') {
      // earlier progress would otherwise clear the flag when it is settled
      this.#catchUp();
      // a retry may have succeeded since, and then no further progress would clear the flag
      this.#isDiskFull = this.#durable.position < this.#position;
      this.#options.onFull(message.detail);
      if (this.#shutdownError !== undefined) this.#failAll(this.#shutdownError);
    } else if (message.kind === 'failed') this.#fail(message);
  }

  /** Runs once per event loop iteration while there are entries to settle. */
  readonly #settleTick = (): void => {
    const more = this.#advance(MAX_SETTLED_PER_TICK);
    if (!more) {
      this.#ring.listenAgain();
      if (!this.#poll()) {
        this.#isSettling = false;
        return;
      }
    }
    setImmediate(this.#settleTick);
  };

  /** Settles up to `limit` durable entries. @returns true if there are more */
  #advance(limit: number): boolean {
    // finish the observed progress before polling again, or the durable position would never advance under load
    if (this.#lastProgressEnd === this.#durable.position && !this.#poll()) return false;
    const settled = this.#settle(this.#lastProgressEnd, limit);
    const done = settled === this.#lastProgressEnd;
    if (done) {
      const { sequence, offset } = this.#lastProgress;
      if (sequence !== this.#durable.sequence) {
        this.#options.files.entered(sequence);
        this.#options.worker.entered(sequence);
      }
      this.#durable = { position: settled, sequence, offset };
    }
    this.#isDiskFull = false;
    this.#failuresInARow = 0;
    this.#ring.consumed(this.#position - settled);
    this.#notifyIfIdle();
    this.#ready.wake();
    this.#armMark();
    this.#prepare();
    this.#options.onProgress();
    return !done;
  }

  /** Settles all entries that are durable by now. */
  #catchUp(): void {
    while (this.#advance(Number.POSITIVE_INFINITY) || this.#poll());
  }

  /** @returns true if more data has become durable since the last poll */
  #poll(): boolean {
    if (!this.#ring.look(this.#lastProgress)) return false;
    this.#lastProgressEnd = this.#position - this.#lastProgress.behind;
    return true;
  }

  /**
   * @returns the position up to which everything has settled: `end`, or less if there were more than `limit` entries
   */
  #settle(end: number, limit: number): number {
    let count = 0;
    let settled = end;
    for (let next = this.#pending.first; next !== undefined && next.end <= end; next = this.#pending.first) {
      if (count++ === limit) return settled;
      settled = next.end;
      this.#pending.shift();
      next.durable();
    }
    return end;
  }

  #notifyIfIdle(): void {
    if (this.#pending.size === 0) this.#idle.notifyAll();
  }

  /** Fails everything in flight; durable entries are unaffected. The log continues in a fresh file. */
  #fail(message: Extract<FromWorker, { kind: 'failed' }>): void {
    this.#catchUp();
    const { files, worker } = this.#options;
    const error = this.#options.onFailure(message.code, message.detail);
    if (message.code === 'THREAD') this.#hasThread = false;
    if (!this.#hasThread || !files.retire(message.sequence) || ++this.#failuresInARow >= MAX_FAILURES_IN_A_ROW) {
      this.#dead = error;
      // as after startup, no file is in use, so the next checkpoint releases all of them
      if (this.#hasThread) this.#durable = { position: this.#durable.position, sequence: 0, offset: 0 };
      this.#options.onDead(error, !this.#hasThread);
    }
    this.#ring.publish();
    const failed = this.#takePending();
    this.#ring.consumed(0);
    this.#dataEnd = 0;
    if (this.#hasThread) worker.send({ kind: 'resume', position: this.#position, ...this.#ring.mark() });
    if (this.#dead === undefined) this.#grant();
    for (const pending of failed) pending.failed(error);
    this.#ready.fail(error);
    this.#notifyIfIdle();
  }

  #failAll(error: StorageError): void {
    this.#catchUp();
    for (const pending of this.#takePending()) pending.failed(error);
    this.#ready.fail(error);
    this.#notifyIfIdle();
  }

  #takePending(): Pending[] {
    const taken = this.#pending.toArray();
    while (this.#pending.size > 0) this.#pending.shift();
    return taken;
  }

  /** Keeps the worker supplied with two files: the current one and the next. */
  #grant(): void {
    const { files, worker } = this.#options;
    while (worker.grantsOut < 2) {
      // do not wait for a prepared file before the first append or after a failure
      const file = files.grant() ?? (worker.grantsOut === 0 ? files.grantEmpty() : undefined);
      if (file === undefined) break;
      worker.send({ kind: 'file', file });
    }
    this.#prepare();
  }

  /** Prepares the next file ahead of time, once it is likely to be needed. */
  #prepare(): void {
    const { files, preparer, worker } = this.#options;
    const { offset } = this.#durable;
    if (preparer.busy || this.#prepareFailed || this.#closed || this.#dead !== undefined || files.hasFree) return;
    if (worker.grantsOut < 2 ? offset < preparer.fileBytes / PREPARE_AFTER_DIVISOR : !this.#hasLeftFirstFile) return;
    void files.prepare(preparer).then((done) => {
      this.#prepareFailed = !done;
      if (this.#dead !== undefined) return;
      this.#grant();
      if (done || worker.grantsOut >= 2) return;
      // the worker extends an empty file as it writes, and reports if space runs out
      const file = files.grantEmpty();
      if (file !== undefined) worker.send({ kind: 'file', file });
    });
  }

  /** Only a later group proves that the last one was committed, so write a mark entry after a short idle time. */
  #armMark(): void {
    if (this.#markTimer !== undefined || this.#closed || this.#dataEnd !== this.#durable.position) return;
    this.#markTimer = this.#options.clock.timer(this.#options.markIdleMs, () => {
      this.#markTimer = undefined;
      if (this.#closed || this.#dataEnd !== this.#durable.position || !this.hasRoom(0)) return;
      this.writeNow('mark', { number: 0, epoch: 0, offset: 0 }).catch(() => {});
      this.#dataEnd = 0;
    });
  }
}

const EMPTY_BYTES = new Uint8Array(0);
