import { DatabaseSync } from 'node:sqlite';
import { Worker } from 'node:worker_threads';
import { type EngineContext, StorageError } from '@robustmq/core/engine';
import type { Settings } from './settings.ts';
import type { Failure, FromWorker, Group, Work, WorkResult, WorkSuccess } from './work.ts';

interface Pending {
  readonly work: Work;
  readonly bytes: readonly Uint8Array[];
  readonly resolve: (done: WorkSuccess) => void;
  readonly reject: (error: StorageError) => void;
}

/** Kinds of operation that need little space and must succeed on a full disk. */
const ALLOWED_WHEN_FULL: ReadonlySet<Work['kind']> = new Set<Work['kind']>([
  'seal',
  'recover',
  'publish',
  'delete',
  'sweep',
  'prove',
]);

/**
 * Disk space needed per byte of data: it goes to SQLite's log and then to the database file, plus the surrounding
 * pages.
 */
const SPACE_FACTOR = 3;

/** The size of the pages that even the smallest operation changes. */
const MIN_OPERATION_BYTES = 16 * 1024;

/**
 * The client of the writer thread. Operations that arrive while a group is in flight share the next one, with one
 * transaction and one sync. Reads run on this thread over a separate connection: with a write-ahead log, readers never
 * wait for the writer.
 */
export class Database {
  readonly #ctx: EngineContext<Settings>;
  readonly #dir: string;
  readonly #worker: Worker;
  readonly #exit: Promise<void>;
  readonly reader: DatabaseSync;
  readonly incarnation: string;
  #onMessage: ((message: FromWorker) => void) | undefined;
  #pending: Pending[] = [];
  #writing: Promise<void> | undefined;
  #closing = false;
  /** Bytes that may be written before free disk space is checked again. */
  #capacity = 0;
  #status: 'ok' | 'full' | 'failed' = 'ok';
  #idleTimer: { cancel(): void } | undefined;
  #proven = true;
  #swept = false;
  /** The keys of ingests in progress. */
  readonly #attempts = new Set<number>();

  static async open(ctx: EngineContext<Settings>, dir: string): Promise<Database> {
    const worker = new Worker(
      new URL(import.meta.url.endsWith('.ts') ? './worker.ts' : './worker.js', import.meta.url),
      {
        workerData: { dir, incarnation: ctx.random.uuid() },
      },
    );
    const exit = new Promise<void>((resolve) => worker.once('exit', () => resolve()));
    const first = await new Promise<FromWorker>((resolve) => {
      worker.once('message', resolve);
      worker.once('error', (error) => resolve({ failed: { code: 'IO_ERROR', detail: String(error) } }));
    });
    if ('opened' in first) return new Database(ctx, dir, worker, exit, first.opened.incarnation);
    await exit;
    throw 'failed' in first
      ? errorOf(first.failed, dir)
      : new Error('the writer thread responded before it was sent a request');
  }

  private constructor(
    ctx: EngineContext<Settings>,
    dir: string,
    worker: Worker,
    exit: Promise<void>,
    incarnation: string,
  ) {
    this.#ctx = ctx;
    this.#dir = dir;
    this.#worker = worker;
    this.#exit = exit;
    this.incarnation = incarnation;
    this.reader = new DatabaseSync(`${dir}/segments.db`, { readOnly: true, timeout: 10_000 });
    worker.on('message', (message: FromWorker) => this.#onMessage?.(message));
    worker.on('error', (error) => this.#onWorkerExit(String(error)));
    void exit.then(() => this.#onWorkerExit('the writer thread has exited'));
    this.#scheduleIdleWork();
  }

  /**
   * Resolves once the operation is committed and synced.
   * @throws a rejection (outcome none), DISK_FULL (none), IO_ERROR (unknown)
   */
  run(work: Work, bytes: readonly Uint8Array[] = []): Promise<WorkSuccess> {
    return new Promise((resolve, reject) => {
      if (this.#closing) reject(new StorageError('CLOSED', 'the engine is closed', { outcome: 'none' }));
      else {
        this.#pending.push({ work, bytes, resolve, reject });
        this.#writing ??= this.#writePending();
      }
    });
  }

  /** Runs one ingest under a newly allocated key. Its batches are removed later if the segment is never published. */
  async attempt<T>(run: (key: number) => Promise<T>): Promise<T> {
    const { key } = await this.run({ kind: 'begin' });
    this.#attempts.add(key);
    try {
      return await run(key);
    } finally {
      this.#attempts.delete(key);
      this.#swept = false;
      if (this.#writing === undefined) this.#scheduleIdleWork();
    }
  }

  async close(): Promise<void> {
    this.#closing = true;
    await this.#writing;
    this.#idleTimer?.cancel();
    this.reader.close();
    this.#worker.postMessage('close');
    await this.#exit;
  }

  async #writePending(): Promise<void> {
    this.#idleTimer?.cancel();
    // let the operations of this tick share the group
    await null;
    while (this.#pending.length > 0) {
      const group = await this.#admit(this.#pending.splice(0));
      if (group.length === 0) continue;
      const response = await this.#send(group);
      if ('answers' in response) this.#settle(group, response.answers);
      else if ('failed' in response) this.#fail(group, response.failed);
    }
    this.#writing = undefined;
    this.#scheduleIdleWork();
  }

  #settle(group: readonly Pending[], answers: readonly WorkResult[]): void {
    if (this.#status === 'failed') this.#report('ok', '');
    for (const [i, { work, resolve, reject }] of group.entries()) {
      const answer = answers[i];
      if (answer === undefined || 'code' in answer) {
        const { code = 'IO_ERROR', detail = 'no answer' } = answer ?? {};
        const where = 'id' in work ? work.id : this.#dir;
        reject(new StorageError(code, detail, { where, outcome: 'none' }));
      } else resolve(answer);
      if (work.kind === 'delete') this.#swept = false;
      if (work.kind === 'sweep' && answer !== undefined) this.#swept = 'end' in answer && answer.end === 0;
      this.#proven = work.kind === 'prove';
    }
  }

  /** Fails the group. Operations queued in the meantime must be applied after it, so they fail too. */
  #fail(group: readonly Pending[], failed: Failure): void {
    this.#report('failed', `the database in ${this.#dir}: ${failed.detail}`);
    for (const { reject } of [...group, ...this.#pending.splice(0)]) reject(errorOf(failed, this.#dir));
  }

  #send(group: readonly Pending[]): Promise<FromWorker> {
    const message = pack(group);
    return new Promise((resolve) => {
      this.#onMessage = resolve;
      this.#worker.postMessage(message, [message.bytes.buffer]);
    });
  }

  #onWorkerExit(detail: string): void {
    this.#onMessage?.({ failed: { code: 'IO_ERROR', detail } });
    if (this.#closing) return;
    this.#closing = true;
    this.#status = 'failed';
    this.#ctx.health({ status: 'failed', detail: `${detail}: restart the node`, needsRestart: true });
  }

  /**
   * Returns the operations that may run. If the disk is nearly full, those that add data are rejected before anything
   * is written, while there is still space to seal, recover and delete.
   */
  async #admit(group: Pending[]): Promise<Pending[]> {
    const data = group.filter(({ work }) => !ALLOWED_WHEN_FULL.has(work.kind));
    const wanted = data.reduce((sum, { bytes }) => sum + lengthOf(bytes) + MIN_OPERATION_BYTES, 0) * SPACE_FACTOR;
    if (wanted > this.#capacity) {
      const { reserveBytes } = this.#ctx.config;
      // the write itself will report a full disk
      const free = await this.#ctx.fs.freeBytes(this.#dir).catch(() => Number.POSITIVE_INFINITY);
      this.#capacity = Math.min(free - reserveBytes, Math.max(wanted, reserveBytes));
    }
    this.#capacity -= wanted;
    if (this.#capacity >= 0 || data.length === 0) {
      if (this.#status === 'full' && data.length > 0) this.#report('ok', '');
      return group;
    }
    this.#report('full', `free space on the disk of ${this.#dir}, or shorten retention`);
    const all = [...group, ...this.#pending.splice(0)];
    for (const { work, reject } of all)
      if (!ALLOWED_WHEN_FULL.has(work.kind))
        reject(
          new StorageError('DISK_FULL', 'the disk has no space for more data', { where: this.#dir, outcome: 'none' }),
        );
    return all.filter(({ work }) => ALLOWED_WHEN_FULL.has(work.kind));
  }

  #report(status: 'ok' | 'full' | 'failed', detail: string): void {
    if (status === this.#status) return;
    this.#status = status;
    this.#ctx.health({ status, detail });
  }

  /**
   * Schedules work for an idle moment: recording the number of commits outside the database, and removing deleted data.
   */
  #scheduleIdleWork(): void {
    this.#idleTimer?.cancel();
    if (this.#closing || (this.#proven && this.#swept)) return;
    this.#idleTimer = this.#ctx.clock.timer(this.#ctx.config.proofIdleMs, () => {
      if (this.#writing !== undefined) return;
      const work: Work = this.#proven ? { kind: 'sweep', not: [...this.#attempts] } : { kind: 'prove' };
      this.run(work).catch(() => {});
    });
  }
}

function pack(group: readonly Pending[]): Group & { readonly bytes: Uint8Array<ArrayBuffer> } {
  const bytes = new Uint8Array(group.reduce((sum, each) => sum + lengthOf(each.bytes), 0));
  let at = 0;
  for (const { work, bytes: parts } of group) {
    if ('at' in work) work.at = at;
    for (const part of parts) {
      bytes.set(part, at);
      at += part.length;
    }
  }
  return { works: group.map(({ work }) => work), bytes };
}

function lengthOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

function errorOf({ code, detail }: Failure, where: string): StorageError {
  const hint = code === 'CORRUPT' ? { hint: 'Restore the directory from a copy' } : {};
  return new StorageError(code, `SQLite: ${detail}`, { where, ...hint });
}
