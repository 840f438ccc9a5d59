/**
 * Stores the rows of Meta in LevelDB. Each group of commits is one synchronous, atomic batch.
 *
 * Keys: `d/<key>` is a row; `l/<revision>` holds the id of a recent commit, which also reveals commits that LevelDB
 * lost to a damaged file; `r/<name>` is auxiliary state of a cluster member; `!format`; `!revision`. Every value
 * carries a CRC32C over key and value, because LevelDB skips damaged log records and does not check blocks on plain
 * reads. The file `WITNESS` next to the database holds the latest revision, written without a sync after each commit.
 * LevelDB treats a damaged block as the end of its log, which would otherwise lose data silently.
 */

import { type Meta, type MetaEntry, StorageError } from '@robustmq/core';
import { META_LIMITS, type MetaCommit } from '@robustmq/core/internal/meta';
import { LevelWrites, type LevelWritesOptions } from '@robustmq/core/internal/runtime';
import type { Level } from 'level';
import { corrupt, readError } from './level-errors.ts';
import { probeWrites } from './probe.ts';
import { RevisionFile } from './revision-file.ts';
import { type SealedRow, seal, unseal } from './sealed-row.ts';

/** The database format version. It is written once, and a build refuses a newer one. */
const FORMAT = 1;
/** Key prefix of the auxiliary rows passed to {@link LevelRows.write}. */
const AUXILIARY_PREFIX = 'r/';
/** Sorts after every other character in UTF-8 byte order, which is the key order. */
const MAX_CHARACTER = '\u{10ffff}';
/** Number of recent commits whose ids are retained. */
const RETAINED_IDS = 4096;
/** The maximum number of rows that `verify` checks. More would delay startup by many seconds. */
const MAX_VERIFIED_ROWS = 200_000;

export type Database = Level<string, Uint8Array>;

export interface RowsCopy {
  /** The raw key-value pairs of the database. */
  readonly rows: AsyncIterable<SealedPair>;
  close(): Promise<void>;
}

/** A database key and its value, wrapped with revision and checksum. */
export type SealedPair = readonly [key: string, sealed: Uint8Array];

type LoggedCommit = Pick<MetaCommit, 'revision' | 'id'>;

interface Loaded {
  /** Revision of the latest commit. */
  readonly revision: number;
  /** The recent commits, the newest last. */
  readonly log: readonly LoggedCommit[];
}

interface LevelRowsOptions extends LevelWritesOptions {
  /** Whether a separate log replays commits that are lost here, so that their loss need not be detected. */
  readonly hasLog?: boolean;
}

export class LevelRows {
  readonly #db: Database;
  readonly #dir: string;
  readonly #hasLog: boolean;
  readonly #writes: LevelWrites;
  #revisionFile: RevisionFile | undefined;

  constructor(db: Database, dir: string, options: LevelRowsOptions = {}) {
    this.#db = db;
    this.#dir = dir;
    this.#hasLog = options.hasLog ?? false;
    this.#writes = new LevelWrites(dir, options);
  }

  /** Call right after opening the database. */
  async load(): Promise<Loaded> {
    await this.#checkFormat();
    return this.#loadLog();
  }

  /**
   * Reopens the database. After a failed write LevelDB rejects further writes, and only reopening shows what is on
   * disk.
   */
  async reopen(): Promise<Loaded> {
    await probeWrites(this.#dir);
    await this.#db.close();
    await this.#db.open();
    return this.#loadLog();
  }

  async get(key: string): Promise<MetaEntry | undefined> {
    const row = await this.#row(`d/${key}`);
    return row === undefined ? undefined : { key, value: row.value, revision: row.revision };
  }

  /** Like {@link get}, but blocks the thread. That costs a fraction of the processor time of the thread pool. */
  getBlocking(key: string): MetaEntry | undefined {
    let bytes: Uint8Array | undefined;
    try {
      bytes = this.#db.getSync(`d/${key}`);
    } catch (cause) {
      throw readError(cause, this.#dir);
    }
    if (bytes === undefined) return undefined;
    const { value, revision } = this.#open(`d/${key}`, bytes);
    return { key, value, revision };
  }

  async list(options: Parameters<Meta['list']>[0]): Promise<{ readonly entries: MetaEntry[]; readonly more: boolean }> {
    const limit = Math.min(options.limit ?? META_LIMITS.page, META_LIMITS.page);
    const prefix = `d/${options.prefix}`;
    const range =
      options.after === undefined || `d/${options.after}` < prefix
        ? { gte: prefix, lt: `${prefix}${MAX_CHARACTER}` }
        : { gt: `d/${options.after}`, lt: `${prefix}${MAX_CHARACTER}` };
    const rows = await this.#read(() => this.#db.iterator({ ...range, limit: limit + 1 }).all());
    const entries = rows.slice(0, limit).map(([key, bytes]) => {
      const row = this.#open(key, bytes);
      return { key: key.slice(2), value: row.value, revision: row.revision };
    });
    return { entries, more: rows.length > limit };
  }

  /**
   * Writes commits and auxiliary rows atomically, and resolves once they are durable. An `undefined` value deletes an
   * auxiliary row.
   */
  async write(
    commits: readonly MetaCommit[],
    auxiliary: ReadonlyMap<string, Uint8Array | undefined> = new Map(),
  ): Promise<void> {
    const batch = this.#db.batch();
    for (const [name, value] of auxiliary) {
      const key = AUXILIARY_PREFIX + name;
      if (value === undefined) batch.del(key);
      else batch.put(key, seal(key, 0, value));
    }
    for (const { revision, id, events } of commits) {
      for (const event of events) {
        const key = `d/${event.key}`;
        if (event.type === 'put') batch.put(key, seal(key, revision, event.value));
        else batch.del(key);
      }
      const logKey = `l/${pad(revision)}`;
      batch.put(logKey, seal(logKey, revision, Buffer.from(id)));
      if (revision > RETAINED_IDS) batch.del(`l/${pad(revision - RETAINED_IDS)}`);
    }
    const revision = commits.at(-1)?.revision;
    if (revision !== undefined) batch.put('!revision', seal('!revision', revision, new Uint8Array(0)));
    await this.#writes.run(() => batch.write({ sync: true }));
    if (revision !== undefined) await this.#revisionFile?.write(revision);
  }

  async auxiliary(name: string): Promise<Uint8Array | undefined> {
    return (await this.#row(AUXILIARY_PREFIX + name))?.value;
  }

  async *listAuxiliary(prefix: string): AsyncGenerator<readonly [name: string, value: Uint8Array]> {
    const from = AUXILIARY_PREFIX + prefix;
    for await (const [key, bytes] of this.#db.iterator({ gte: from, lt: `${from}${MAX_CHARACTER}` }))
      yield [key.slice(AUXILIARY_PREFIX.length), this.#open(key, bytes).value];
  }

  /**
   * Reads rows both in order and by key, because damage to a key or to LevelDB's index makes a row look absent.
   * @throws CORRUPT
   */
  async verify(): Promise<void> {
    await using rows = this.#db.iterator({ limit: MAX_VERIFIED_ROWS, fillCache: false });
    for (;;) {
      const page = await this.#read(() => rows.nextv(META_LIMITS.page));
      if (page.length === 0) return;
      const byKey = await this.#read(() => this.#db.getMany(page.map(([key]) => key)));
      for (const [at, [key]] of page.entries()) {
        const bytes = byKey[at];
        if (bytes === undefined) throw corrupt(this.#dir, `the row ${key} is not found by its key`);
        this.#open(key, bytes);
      }
    }
  }

  /** A point-in-time snapshot of the whole database. The caller must close it. */
  copy(): RowsCopy {
    const snapshot = this.#db.snapshot();
    const rows = this.#db.iterator({ snapshot, fillCache: false });
    return {
      rows,
      close: async () => {
        await rows.close();
        await snapshot.close();
      },
    };
  }

  async close(): Promise<void> {
    await this.#revisionFile?.close();
    await this.#db.close();
  }

  async #checkFormat(): Promise<void> {
    const format = await this.#row('!format');
    if (format === undefined) {
      await this.#db
        .batch()
        .put('!format', seal('!format', 0, Buffer.from([FORMAT])))
        .put('!revision', seal('!revision', 0, new Uint8Array(0)))
        .write({ sync: true });
    } else if ((format.value[0] ?? 0) > FORMAT) {
      throw new StorageError(
        'FORMAT_TOO_NEW',
        `Meta database of format ${format.value[0]}, this build reads up to ${FORMAT}`,
        { where: this.#dir, hint: 'Start the newer build that wrote it' },
      );
    }
  }

  async #loadLog(): Promise<Loaded> {
    const newest = (await this.#row('!revision'))?.revision;
    if (newest === undefined) throw corrupt(this.#dir, 'the revision row is missing');
    const log = await this.#recentCommits(newest);
    await this.#revisionFile?.close();
    this.#revisionFile = undefined;
    if (this.#hasLog) return { revision: newest, log };
    this.#revisionFile = await RevisionFile.open(this.#dir);
    const seen = await this.#revisionFile.read();
    if (seen > newest) throw corrupt(this.#dir, `it ends at commit ${newest}, but commit ${seen} was acknowledged`);
    return { revision: newest, log };
  }

  /** Reads the recent commits. They must be contiguous: a missing revision was lost to damage. */
  async #recentCommits(newest: number): Promise<LoggedCommit[]> {
    const log: LoggedCommit[] = [];
    let expected = Math.max(1, newest - RETAINED_IDS + 1);
    for await (const [key, bytes] of this.#db.iterator({ gte: 'l/', lt: 'l0' })) {
      const { revision, value } = this.#open(key, bytes);
      if (revision !== expected) throw corrupt(this.#dir, `commit ${expected} is missing`);
      expected++;
      log.push({ revision, id: Buffer.from(value).toString() });
    }
    if (expected !== newest + 1) throw corrupt(this.#dir, `commits ${expected} to ${newest} are missing`);
    return log;
  }

  async #row(key: string): Promise<SealedRow | undefined> {
    const bytes = await this.#read(() => this.#db.get(key));
    return bytes === undefined ? undefined : this.#open(key, bytes);
  }

  async #read<T>(run: () => Promise<T>): Promise<T> {
    try {
      return await run();
    } catch (cause) {
      throw readError(cause, this.#dir);
    }
  }

  #open(key: string, bytes: Uint8Array): SealedRow {
    const row = unseal(key, bytes);
    if (row === undefined) throw corrupt(this.#dir, `the row ${key} is damaged`);
    return row;
  }
}

function pad(revision: number): string {
  return String(revision).padStart(16, '0');
}
