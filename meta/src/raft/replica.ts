/**
 * A member's state machine: the rows of Meta in a database, the results that clients may request again, and the log
 * position that they correspond to. The database is updated in synced batches, each with its position, and after a
 * crash the member replays the log from the last one. Commits do not wait for the database, since they are already on
 * the disks of a majority.
 */
import {
  type Clock,
  isStorageError,
  type Meta,
  type MetaCommitResult,
  type MetaEntry,
  type MetaEvent,
  nodeFileSystem,
  StorageError,
  systemClock,
  type Timer,
} from '@robustmq/core';
import { HEARTBEATS } from '@robustmq/core/internal/cluster';
import {
  applyMeta,
  emptyMetaState,
  keysOfMutation,
  META_OPEN_MUTATIONS,
  type MetaCommit,
  type MetaLogEntry,
  type MetaOutcome,
  type MetaState,
  settleMeta,
} from '@robustmq/core/internal/meta';
import { Level } from 'level';
import { corrupt, openError } from '../level-errors.ts';
import { type Database, LevelRows, type RowsCopy } from '../level-rows.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import { decodeEntry } from './entries.ts';

export interface Members {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
}

/** A log position and the members at that position. */
export interface RowsPosition {
  readonly index: number;
  readonly term: number;
  readonly members: Members;
  /** The rows were copied from another member, so the log up to here is not on this disk. */
  readonly isCopy?: boolean;
}

export interface CommittedEntry {
  readonly index: number;
  readonly term: number;
  readonly data: Uint8Array;
  /** The new members, if the entry is a membership change. */
  readonly members: Members | undefined;
}

export interface Applied {
  readonly entry: MetaLogEntry;
  readonly outcome: MetaOutcome;
}

/** How long the database may lag. Changes made meanwhile share one batch, which leaves the disk free for the log. */
const FLUSH_DELAY_MS = 50;
/** The same while only the nodes' heartbeats have changed. It must stay well below the limit of `DiskWatch`. */
const IDLE_FLUSH_DELAY_MS = 1000;
const MAX_CACHED_REVISIONS = 1024;
/** Maximum number of commits not yet in the database. */
const MAX_UNFLUSHED_COMMITS = 10_000;
export interface ReplicaListener {
  /** Called when {@link Replica.place} has advanced and no write is in progress. */
  written(): void;
  /** Called when a database write has failed. The replica is unusable afterwards. */
  failed(error: unknown): void;
  readonly clock: Clock;
}

const POSITION_KEY = 'place';
const SESSION_PREFIX = 'session/';
const RESULT_PREFIX = 'result/';

export class Replica {
  readonly #dir: string;
  readonly #rows: LevelRows;
  readonly #state: MetaState = emptyMetaState();
  /** `#place` is the database's log position, `#next` that of the in-memory state. */
  #place: RowsPosition = { index: 0, term: 0, members: { voters: [], learners: [] } };
  #next: RowsPosition = this.#place;
  /** Revision of the latest commit in the database. */
  #revision = 0;
  /** Changes not yet written to the database. */
  #commits: MetaCommit[] = [];
  #auxiliary = new Map<string, Uint8Array | undefined>();
  /** The newest event of each row that may not be in the database yet. */
  readonly #changed = new Map<string, MetaEvent>();
  /** The revisions of recently used rows, so that a recurring guard needs no database read. 0: the row is absent. */
  readonly #revisions = new Map<string, number>();
  /** Whether something other than heartbeats waits to be written. */
  #isFlushUrgent = false;
  #writing: Promise<void> | undefined;
  readonly #clock: Clock;
  #flushTimer: Timer | undefined;
  #isStopped = false;
  readonly #written: () => void;
  readonly #failed: (error: unknown) => void;

  private constructor(db: Database, dir: string, { written, failed, clock }: ReplicaListener) {
    this.#dir = dir;
    this.#rows = new LevelRows(db, dir, { hasLog: true });
    this.#written = written;
    this.#failed = failed;
    this.#clock = clock;
  }

  /** @throws DIRECTORY_LOCKED, CORRUPT, FORMAT_TOO_NEW, DISK_FULL, IO_ERROR */
  static async open(
    dir: string,
    listener: ReplicaListener = { written: () => {}, failed: () => {}, clock: systemClock },
  ): Promise<Replica> {
    // create the directory first, because LevelDB would give it the umask's mode. If this fails, opening the database
    // reports the error
    await nodeFileSystem.mkdir(dir).catch(() => {});
    const db: Database = new Level(dir, { valueEncoding: 'view' });
    try {
      await db.open();
    } catch (error) {
      throw openError(error, dir);
    }
    const replica = new Replica(db, dir, listener);
    try {
      await replica.#load();
      return replica;
    } catch (error) {
      await replica.close();
      throw isStorageError(error) ? error : openError(error, dir);
    }
  }

  /** Position of the last entry in the database. */
  get place(): RowsPosition {
    return this.#place;
  }

  /** Index of the last applied entry. */
  get index(): number {
    return this.#next.index;
  }

  /** Revision of the latest commit. */
  get revision(): number {
    return this.#state.revision;
  }

  /** While true, the database may not match {@link place}. */
  get isWriting(): boolean {
    return this.#writing !== undefined;
  }

  /** Names of the open sessions. */
  sessions(): IterableIterator<string> {
    return this.#state.sessions.keys();
  }

  async get(key: string): Promise<MetaEntry | undefined> {
    const event = this.#changed.get(key);
    // a member has its own thread, which also blocks on the writes to its log
    if (event === undefined) return this.#rows.getBlocking(key);
    return event.type === 'put' ? { key, value: event.value, revision: event.revision } : undefined;
  }

  async list(options: Parameters<Meta['list']>[0]): ReturnType<Meta['list']> {
    const hasChanges = this.#hasUnflushed(options.prefix);
    if (hasChanges) await this.#waitForFlush();
    // read the revision first: the page is then at least that new, so a watch from it may repeat changes but never
    // skips any
    const revision = hasChanges ? this.#revision : this.#state.revision;
    return { revision, ...(await this.#rows.list(options)) };
  }

  /**
   * Applies entries in order, exactly once, starting after {@link index}. If it rejects, the replica must be reopened.
   */
  async apply(entries: readonly CommittedEntry[]): Promise<Applied[]> {
    const decoded = entries.map(({ data, members }) =>
      data.length === 0 || members !== undefined ? undefined : decodeEntry(data),
    );
    await this.#loadRevisions(decoded);
    const revisions = this.#revisions;
    const applied: Applied[] = [];
    for (const entry of decoded) {
      if (entry === undefined) continue;
      const outcome = applyMeta(entry, this.#state, (key) => revisions.get(key) ?? 0);
      for (const commit of outcome.commits) {
        this.#commits.push(commit);
        for (const event of commit.events) {
          revisions.set(event.key, event.type === 'put' ? event.revision : 0);
          this.#changed.set(event.key, event);
        }
      }
      this.#settle(entry, outcome, this.#auxiliary);
      applied.push({ entry, outcome });
    }
    let { index, term, members } = this.#next;
    for (const entry of entries) ({ index, term, members = members } = entry);
    this.#next = { index, term, members };
    if (this.#commits.length > MAX_UNFLUSHED_COMMITS) await this.#waitForFlush();
    else this.#scheduleFlush(!decoded.every(isHeartbeat));
    return applied;
  }

  /** Records that the current rows correspond to the log position `place`. */
  async moveTo(place: RowsPosition): Promise<void> {
    await this.#waitForFlush();
    this.#next = place;
    await this.#write();
  }

  /** A snapshot at {@link place}. Call only while {@link isWriting} is false. */
  copy(): RowsCopy {
    return this.#rows.copy();
  }

  /** Takes a snapshot as soon as the database is between two batches. */
  async nextCopy(): Promise<RowsCopy> {
    while (this.#writing !== undefined) await this.#writing;
    return this.copy();
  }

  /** See {@link LevelRows.verify}. */
  verify(): Promise<void> {
    return this.#rows.verify();
  }

  async close(): Promise<void> {
    this.#flush(); // the next start detects a truncated log by the position of the rows
    this.#isStopped = true;
    await this.#writing;
    await this.#rows.close();
  }

  async #load(): Promise<void> {
    const { revision } = await this.#rows.load();
    this.#revision = revision;
    this.#state.revision = revision;
    const place = await this.#rows.auxiliary(POSITION_KEY);
    if (place !== undefined) {
      const { featureLevel, ...rest } = JSON.parse(Buffer.from(place).toString()) as RowsPosition & {
        featureLevel: number;
      };
      this.#place = rest;
      this.#next = rest;
      this.#state.featureLevel = featureLevel;
    }
    for await (const [name, value] of this.#rows.listAuxiliary(SESSION_PREFIX))
      this.#state.sessions.set(name.slice(SESSION_PREFIX.length), {
        seen: new ByteReader(value).f64(),
        results: new Map(),
      });
    for await (const [name, value] of this.#rows.listAuxiliary(RESULT_PREFIX)) {
      const [, session = '', number] = name.split('/');
      const known = this.#state.sessions.get(session);
      if (known === undefined) throw corrupt(this.#dir, `the session ${session} is missing`);
      known.results.set(Number(number), readResult(value));
    }
  }

  async #loadRevisions(entries: readonly (MetaLogEntry | undefined)[]): Promise<void> {
    if (this.#revisions.size > MAX_CACHED_REVISIONS) this.#revisions.clear();
    const keys = new Set<string>();
    for (const entry of entries)
      if (entry?.type === 'mutations')
        for (const { mutation } of entry.mutations) for (const key of keysOfMutation(mutation)) keys.add(key);
    const missing = [...keys].filter((key) => !this.#revisions.has(key));
    const found = await Promise.all(missing.map((key) => this.get(key)));
    for (const [at, key] of missing.entries()) this.#revisions.set(key, found[at]?.revision ?? 0);
  }

  /** Applies an entry's outcome to the state, and adds the parts that must be persisted to `auxiliary`. */
  #settle(entry: MetaLogEntry, outcome: MetaOutcome, auxiliary: Map<string, Uint8Array | undefined>): void {
    const { sessions } = this.#state;
    if (entry.type === 'session-ended') {
      for (const number of sessions.get(entry.session)?.results.keys() ?? [])
        auxiliary.set(resultKey(entry.session, number), undefined);
      auxiliary.set(SESSION_PREFIX + entry.session, undefined);
    }
    const before = new Map<string, number>();
    if (entry.type === 'mutations')
      for (const { session } of entry.mutations) before.set(session, sessions.get(session)?.seen ?? 0);
    settleMeta(entry, outcome, this.#state);
    if (entry.type === 'session-begun') this.#noteSession(entry.session, auxiliary);
    if (entry.type !== 'mutations') return;
    for (const [name, from] of before) {
      const session = sessions.get(name);
      if (session === undefined) continue;
      this.#noteSession(name, auxiliary);
      // a session has no results numbered more than META_OPEN_MUTATIONS above its previous `seen`
      const end = Math.min(session.seen, from + META_OPEN_MUTATIONS);
      for (let number = from + 1; number <= end; number++) auxiliary.set(resultKey(name, number), undefined);
    }
    for (const { session, number } of entry.mutations) {
      const result = sessions.get(session)?.results.get(number);
      if (result !== undefined) auxiliary.set(resultKey(session, number), writeResult(result));
    }
  }

  #noteSession(name: string, auxiliary: Map<string, Uint8Array | undefined>): void {
    auxiliary.set(SESSION_PREFIX + name, new ByteWriter().f64(this.#state.sessions.get(name)?.seen ?? 0).done());
  }

  #hasUnflushed(prefix: string): boolean {
    for (const key of this.#changed.keys()) if (key.startsWith(prefix)) return true;
    return false;
  }

  #scheduleFlush(isUrgent = false): void {
    if (isUrgent && !this.#isFlushUrgent) {
      this.#isFlushUrgent = true;
      this.#flushTimer?.cancel();
      this.#flushTimer = undefined;
    }
    if (this.#next === this.#place) return;
    const delayMs = this.#isFlushUrgent ? FLUSH_DELAY_MS : IDLE_FLUSH_DELAY_MS;
    this.#flushTimer ??= this.#clock.timer(delayMs, () => this.#flush());
  }

  /** Writes the in-memory changes to the database. */
  #flush(): void {
    this.#flushTimer?.cancel();
    this.#flushTimer = undefined;
    if (this.#isStopped || this.#writing !== undefined || this.#next === this.#place) return;
    this.#writing = this.#write().then(
      () => {
        this.#writing = undefined;
        this.#written(); // the database matches its position only here, between two batches
        this.#scheduleFlush();
      },
      (error: unknown) => {
        this.#writing = undefined;
        this.#isStopped = true;
        this.#failed(error);
      },
    );
  }

  async #write(): Promise<void> {
    const { featureLevel, revision } = this.#state;
    const [place, commits, auxiliary] = [this.#next, this.#commits, this.#auxiliary];
    this.#commits = [];
    this.#auxiliary = new Map();
    this.#isFlushUrgent = false;
    auxiliary.set(POSITION_KEY, Buffer.from(JSON.stringify({ ...place, featureLevel })));
    await this.#rows.write(commits, auxiliary);
    this.#place = place;
    this.#revision = revision;
    for (const { events } of commits)
      for (const event of events) if (this.#changed.get(event.key) === event) this.#changed.delete(event.key);
  }

  async #waitForFlush(): Promise<void> {
    const { index } = this.#next;
    while (this.#place.index < index) {
      this.#flush();
      if (this.#writing === undefined)
        throw new StorageError('META_UNAVAILABLE', 'this member of Meta is closed', { outcome: 'none' });
      await this.#writing;
    }
  }
}

function isHeartbeat(entry: MetaLogEntry | undefined): boolean {
  return (
    entry?.type === 'mutations' &&
    entry.mutations.every(({ mutation: { puts = [] } }) => puts.length === 1 && puts[0]?.key.startsWith(HEARTBEATS))
  );
}

function resultKey(session: string, number: number): string {
  return `${RESULT_PREFIX}${session}/${number}`;
}

function writeResult(result: MetaCommitResult): Uint8Array {
  const writer = new ByteWriter().u8(result.ok ? 1 : 0).f64(result.revision);
  return (result.ok ? writer : writer.text(result.key)).done();
}

function readResult(value: Uint8Array): MetaCommitResult {
  const reader = new ByteReader(value);
  const [ok, revision] = [reader.u8() === 1, reader.f64()];
  return ok ? { ok, revision } : { ok, key: reader.text(), revision };
}
