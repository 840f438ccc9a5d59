/**
 * Meta for a single node, persisted in `level`: core's state machine on top of {@link LevelRows}. Commits that arrive
 * during a write share the next batch.
 *
 * A failed write, such as on a full disk, stops commits but not reads. Once the disk accepts writes again, the database
 * is reopened and reloaded, which shows whether the commits with an unknown outcome were applied.
 */

import {
  type Clock,
  isStorageError,
  type Logger,
  type Meta,
  type MetaCommitResult,
  type MetaEntry,
  type MetaEvent,
  type MetaMutation,
  StorageError,
  silentLogger,
  systemClock,
  type Timer,
} from '@robustmq/core';
import {
  applyMeta,
  checkMutation,
  emptyMetaState,
  keysOfMutation,
  META_LIMITS,
  MetaClientSession,
  type MetaLogEntry,
  type MetaOutcome,
  settleMeta,
  WatchHub,
} from '@robustmq/core/internal/meta';
import { Backoff } from '@robustmq/core/internal/runtime';
import { Level } from 'level';
import { causeOf, isDamage, openError } from './level-errors.ts';
import { type Database, LevelRows } from './level-rows.ts';
import type { MetaMember } from './meta-member.ts';

/** Maximum mutations and bytes per batch. A single mutation may exceed the byte limit. */
const MAX_GROUP = 256;
const MAX_GROUP_BYTES: number = META_LIMITS.bytes;
/** Backoff for reopening the database after a failed write. */
const FIRST_RETRY_MS = 100;
const MAX_RETRY_MS = 5000;

export interface LevelMetaOptions {
  readonly dir: string;
  readonly clock?: Clock;
  readonly logger?: Logger;
  /** Database factory, for fault injection in tests. */
  readonly database?: (dir: string) => Database;
}

export interface MetaHealth {
  readonly status: 'ok' | 'failed';
  /** What is wrong, for an operator; empty when all is well. */
  readonly detail: string;
  /** Only a new process can use Meta again. */
  readonly needsRestart?: boolean;
}

export interface LevelMeta extends Meta {
  health(): MetaHealth;
  close(): Promise<void>;
  /** Set when Meta is replicated by the members of a cluster. */
  readonly member?: MetaMember;
}

/** Opens or creates the database in `dir`. @throws DIRECTORY_LOCKED, CORRUPT, FORMAT_TOO_NEW, DISK_FULL, IO_ERROR */
export async function openLevelMeta(options: LevelMetaOptions): Promise<LevelMeta> {
  const db = options.database?.(options.dir) ?? new Level(options.dir, { valueEncoding: 'view' });
  try {
    await db.open();
  } catch (error) {
    throw openError(error, options.dir);
  }
  const opened = new LevelMetaStore(db, options);
  try {
    await opened.load();
    return opened;
  } catch (error) {
    await opened.close();
    throw isStorageError(error) ? error : openError(error, options.dir);
  }
}

interface PendingCommit {
  readonly mutation: MetaMutation;
  readonly bytes: number;
  readonly resolve: (result: MetaCommitResult) => void;
  readonly reject: (error: unknown) => void;
}

/** Mutations that are written atomically in one batch. */
interface Group {
  readonly waiting: readonly PendingCommit[];
  readonly entry: MetaLogEntry;
  readonly outcome: MetaOutcome;
}

class LevelMetaStore implements LevelMeta {
  readonly #rows: LevelRows;
  readonly #dir: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #state = emptyMetaState();
  /** This process is the only client. */
  readonly #client = new MetaClientSession('node');
  #hub: WatchHub = new WatchHub(0);
  #queue: PendingCommit[] = [];
  #writing: Promise<void> | undefined;
  /** Why nothing can be committed now. */
  #failure: StorageError | undefined;
  /** The group whose write failed with an unknown outcome. */
  #unknownGroup: Group | undefined;
  #retry: Timer | undefined;
  #reopening: Promise<boolean> | undefined;
  #closed = false;

  constructor(db: Database, options: LevelMetaOptions) {
    this.#rows = new LevelRows(db, options.dir);
    this.#dir = options.dir;
    this.#clock = options.clock ?? systemClock;
    this.#logger = options.logger ?? silentLogger;
  }

  async load(): Promise<void> {
    const { revision, log } = await this.#rows.load();
    this.#settle({ type: 'session-begun', session: this.#client.name }, { results: [], commits: [] });
    // treat commits of an earlier process as sent by this one
    const mutations = log.map(({ id }) => this.#client.send({ id }));
    this.#settle(
      { type: 'mutations', mutations },
      { results: log.map(({ revision }) => ({ ok: true, revision })), commits: [] },
    );
    this.#state.revision = revision;
    this.#hub = new WatchHub(revision);
  }

  health(): MetaHealth {
    if (this.#failure === undefined) return { status: 'ok', detail: '' };
    const cause = causeOf(this.#failure.cause);
    return {
      status: 'failed',
      detail: `${this.#failure.message}${cause instanceof Error ? `: ${cause.message}` : ''}`,
    };
  }

  async get(key: string): Promise<MetaEntry | undefined> {
    this.#checkReadable();
    return this.#rows.get(key);
  }

  async list(options: Parameters<Meta['list']>[0]): ReturnType<Meta['list']> {
    this.#checkReadable();
    // read the revision first: the page is then at least that new, so a watch from it may repeat changes but never
    // skips any
    const { revision } = this.#state;
    return { revision, ...(await this.#rows.list(options)) };
  }

  commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    return new Promise((resolve, reject) => {
      const bytes = checkMutation(mutation);
      const refusal = this.#refusal(mutation.id);
      if (refusal !== undefined) throw refusal;
      this.#queue.push({ mutation, bytes, resolve, reject });
      this.#writing ??= this.#drain();
    });
  }

  commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    return Promise.all(mutations.map((mutation) => this.commit(mutation)));
  }

  watch(options: { prefix: string; from: number; signal: AbortSignal }): AsyncIterable<readonly MetaEvent[]> {
    return this.#hub.watch(options);
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#retry?.cancel();
    await this.#writing;
    await this.#reopening;
    this.#hub.close();
    await this.#rows.close();
  }

  // ---- committing

  async #drain(): Promise<void> {
    await Promise.resolve(); // let commits made in the same tick share the batch
    while (this.#queue.length > 0) {
      const waiting = this.#nextGroup().filter(({ mutation, reject }) => {
        const refusal = this.#refusal(mutation.id);
        if (refusal !== undefined) reject(refusal);
        return refusal === undefined;
      });
      if (waiting.length > 0) await this.#write(waiting);
    }
    this.#writing = undefined;
  }

  #nextGroup(): PendingCommit[] {
    let count = 0;
    for (let bytes = 0; count < Math.min(this.#queue.length, MAX_GROUP); count++) {
      bytes += this.#queue[count]?.bytes ?? 0;
      if (count > 0 && bytes > MAX_GROUP_BYTES) break;
    }
    return this.#queue.splice(0, count);
  }

  async #write(asked: readonly PendingCommit[]): Promise<void> {
    const revisions = new Map<string, number>();
    const readable = await Promise.all(asked.map((each) => this.#readRevisions(each, revisions)));
    const waiting = asked.filter((_, at) => readable[at]);
    const entry: MetaLogEntry = {
      type: 'mutations',
      mutations: waiting.map(({ mutation }) => this.#client.send(mutation)),
    };
    const outcome = applyMeta(entry, this.#state, (key) => revisions.get(key) ?? 0);
    const group = { waiting, entry, outcome };
    try {
      if (outcome.commits.length > 0) await this.#rows.write(outcome.commits);
    } catch (cause) {
      await this.#writeFailed(group, cause);
      return;
    }
    this.#respond(group);
  }

  /**
   * @returns false if the mutation was rejected because one of its rows is unreadable; other mutations are unaffected
   */
  async #readRevisions({ mutation, reject }: PendingCommit, revisions: Map<string, number>): Promise<boolean> {
    try {
      for (const key of keysOfMutation(mutation))
        if (!revisions.has(key)) revisions.set(key, (await this.#rows.get(key))?.revision ?? 0);
      return true;
    } catch (error) {
      reject(error);
      return false;
    }
  }

  #respond({ waiting, entry, outcome }: Group): void {
    this.#settle(entry, outcome);
    for (const [at, result] of outcome.results.entries()) {
      if ('ok' in result) waiting[at]?.resolve(result);
      else waiting[at]?.reject(result);
    }
  }

  #settle(entry: MetaLogEntry, outcome: MetaOutcome): void {
    settleMeta(entry, outcome, this.#state);
    for (const { revision, events } of outcome.commits) if (events.length > 0) this.#hub.publish(revision, events);
  }

  // ---- a failed write

  /** Until the disk accepts writes again, the database stays open for reads, in its state before this group. */
  async #writeFailed(group: Group, cause: unknown): Promise<void> {
    this.#failure = this.#unavailable(cause, 'unknown');
    this.#unknownGroup = group;
    this.#logger.error({ stateOf: 'meta-database', err: cause }, 'writing to the Meta database failed');
    this.#reopening = this.#reopen();
    if (await this.#reopening) return;
    for (const { reject } of group.waiting) reject(this.#failure);
    this.#scheduleReopen(new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS));
  }

  #scheduleReopen(backoff: Backoff): void {
    if (this.#closed || this.#isCorrupt) return;
    this.#retry = this.#clock.timer(backoff.next(), () => {
      this.#reopening = this.#reopen();
      void this.#reopening.then((done) => {
        if (!done) this.#scheduleReopen(backoff);
      });
    });
  }

  async #reopen(): Promise<boolean> {
    let revision: number;
    try {
      if (this.#closed) return false;
      ({ revision } = await this.#rows.reopen());
    } catch (error) {
      // a failed open may reveal corruption, which needs an operator
      if (isStorageError(error, 'CORRUPT')) this.#failure = error;
      else if (isDamage(causeOf(error))) this.#failure = openError(error, this.#dir);
      else this.#failure = this.#unavailable(error, 'unknown');
      return false;
    }
    const unknown = this.#unknownGroup;
    const cause = this.#failure?.cause;
    this.#unknownGroup = undefined;
    this.#failure = undefined;
    this.#logger.info({ stateOf: 'meta-database' }, 'the Meta database takes writes again');
    if (unknown === undefined) return true;
    // if the callers were already told that the outcome is unknown, this only notifies the watchers
    if (revision === unknown.outcome.commits.at(-1)?.revision) this.#respond(unknown);
    else for (const { reject } of unknown.waiting) reject(this.#unavailable(cause, 'none'));
    return true;
  }

  #unavailable(cause: unknown, outcome: 'none' | 'unknown'): StorageError {
    return new StorageError('META_UNAVAILABLE', 'writing to the Meta database failed', {
      cause,
      where: this.#dir,
      outcome,
      hint: 'Check the disk and its free space; the node resumes automatically once it can write',
    });
  }

  // ---- rejecting requests

  #refusal(id: string): StorageError | undefined {
    if (this.#closed) return this.#closedError();
    if (this.#failure === undefined || this.#isCorrupt) return this.#failure;
    const isUnknown = this.#unknownGroup?.waiting.some(({ mutation }) => mutation.id === id) ?? false;
    return isUnknown ? this.#failure : this.#unavailable(this.#failure.cause, 'none');
  }

  /** Whether the database has lost or damaged acknowledged data, in which case it must be neither read nor written. */
  get #isCorrupt(): boolean {
    return this.#failure?.code === 'CORRUPT';
  }

  #checkReadable(): void {
    if (this.#closed) throw this.#closedError();
    if (this.#failure !== undefined && this.#isCorrupt) throw this.#failure;
  }

  #closedError(): StorageError {
    return new StorageError('CLOSED', 'Meta is closed', { where: this.#dir });
  }
}
