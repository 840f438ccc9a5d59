/**
 * The rows of Meta in LevelDB. Every group of commits is one synchronous, atomic batch.
 *
 * Keys in the database: `d/<key>` a row; `l/<revision>` the log of recent commits (the id of each), which is also how a
 * commit that LevelDB lost to a damaged file is noticed; `r/<name>` what a member of a cluster keeps beside; `!format`, `!revision`. Every value
 * carries a CRC32C over its key and itself, since LevelDB skips damaged log records and does not check blocks on plain reads. Beside the database lies `WITNESS`, the newest revision, written without a
 * sync after each commit: LevelDB takes a damaged block for the end of its log, which would else be a silent loss.
 */
import { join } from 'node:path';
import {
  type FileSystem,
  META_LIMITS,
  type Meta,
  type MetaCommit,
  type MetaEntry,
  nodeFileSystem,
  StorageError,
} from '@robustmq/core';
import type { Level } from 'level';
import { corrupt, readError } from './level-errors.ts';
import { probeWrites } from './probe.ts';
import { RevisionFile } from './revision-file.ts';
import { type SealedRow, seal, unseal } from './sealed-row.ts';

/** Of the database. Written once; an older build refuses a newer one. */
const FORMAT = 1;
/** In front of the rows that the caller of {@link LevelRows.write} keeps. */
const BESIDE = 'r/';
/** Behind every character in UTF-8, by whose bytes keys are sorted. */
const LAST = '\u{10ffff}';
/** Commits whose ids are kept. */
const KEPT_IDS = 4096;
/** More would hold up a start for many seconds. */
const VERIFIED_ROWS = 200_000;

export type Database = Level<string, Uint8Array>;

export interface RowsCopy {
  /** As {@link fillRows} takes them. */
  readonly rows: AsyncIterable<SealedPair>;
  close(): Promise<void>;
}

/** A key of the database and its value, wrapped. */
export type SealedPair = readonly [key: string, sealed: Uint8Array];

type LoggedCommit = Pick<MetaCommit, 'revision' | 'id'>;

interface Loaded {
  /** Of the newest commit. */
  readonly revision: number;
  /** The recent commits, the newest last. */
  readonly log: readonly LoggedCommit[];
}

interface LevelRowsOptions {
  /** Another log replays commits that are lost here, so their loss need not be detected. */
  readonly hasLog?: boolean;
  readonly platform?: NodeJS.Platform;
  /** Used only to flush the drive; LevelDB does its own I/O. */
  readonly fs?: FileSystem;
}

export class LevelRows {
  readonly #db: Database;
  readonly #dir: string;
  readonly #hasLog: boolean;
  readonly #platform: NodeJS.Platform;
  readonly #fs: FileSystem;
  #revisionFile: RevisionFile | undefined;

  constructor(db: Database, dir: string, options: LevelRowsOptions = {}) {
    this.#db = db;
    this.#dir = dir;
    this.#hasLog = options.hasLog ?? false;
    this.#platform = options.platform ?? process.platform;
    this.#fs = options.fs ?? nodeFileSystem;
  }

  /** Of a database that has just been opened. */
  async load(): Promise<Loaded> {
    await this.#checkFormat();
    return this.#loadLog();
  }

  /** After a write that failed LevelDB takes no more of them, and what is on disk is known only after the next open. */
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

  async list(options: Parameters<Meta['list']>[0]): Promise<{ readonly entries: MetaEntry[]; readonly more: boolean }> {
    const limit = Math.min(options.limit ?? META_LIMITS.page, META_LIMITS.page);
    const prefix = `d/${options.prefix}`;
    const range =
      options.after === undefined || `d/${options.after}` < prefix
        ? { gte: prefix, lt: `${prefix}${LAST}` }
        : { gt: `d/${options.after}`, lt: `${prefix}${LAST}` };
    const rows = await this.#read(() => this.#db.iterator({ ...range, limit: limit + 1 }).all());
    const entries = rows.slice(0, limit).map(([key, bytes]) => {
      const row = this.#open(key, bytes);
      return { key: key.slice(2), value: row.value, revision: row.revision };
    });
    return { entries, more: rows.length > limit };
  }

  /** All of them or none, durable once it resolves, with rows that the caller keeps beside: `undefined` deletes one. */
  async write(
    commits: readonly MetaCommit[],
    beside: ReadonlyMap<string, Uint8Array | undefined> = new Map(),
  ): Promise<void> {
    const batch = this.#db.batch();
    for (const [name, value] of beside) {
      const key = BESIDE + name;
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
      if (revision > KEPT_IDS) batch.del(`l/${pad(revision - KEPT_IDS)}`);
    }
    const revision = commits.at(-1)?.revision;
    if (revision !== undefined) batch.put('!revision', seal('!revision', revision, new Uint8Array(0)));
    await batch.write({ sync: true });
    if (this.#platform === 'darwin') await this.#flushDrive();
    if (revision !== undefined) await this.#revisionFile?.write(revision);
  }

  async beside(name: string): Promise<Uint8Array | undefined> {
    return (await this.#row(BESIDE + name))?.value;
  }

  async *allBeside(prefix: string): AsyncGenerator<readonly [name: string, value: Uint8Array]> {
    const from = BESIDE + prefix;
    for await (const [key, bytes] of this.#db.iterator({ gte: from, lt: `${from}${LAST}` }))
      yield [key.slice(BESIDE.length), this.#open(key, bytes).value];
  }

  /** Reads rows in order and by key: damage to a key or to LevelDB's index makes a row look absent. @throws CORRUPT */
  async verify(): Promise<void> {
    await using rows = this.#db.iterator({ limit: VERIFIED_ROWS, fillCache: false });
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

  /** All that is in the database at this moment. To be closed. */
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

  /**
   * LevelDB syncs with plain `fsync`, which on macOS leaves the data in the drive's cache. Node's sync is F_FULLFSYNC
   * there, and flushes that cache for every file on the drive. Any file will do except `LOCK`: closing it drops the lock.
   */
  async #flushDrive(): Promise<void> {
    const file = await this.#fs.open(join(this.#dir, 'CURRENT'), 'r');
    try {
      await file.datasync();
    } finally {
      await file.close();
    }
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
    const seen = await this.#revisionFile.seen();
    if (seen > newest) throw corrupt(this.#dir, `it ends at commit ${newest}, but commit ${seen} was acknowledged`);
    return { revision: newest, log };
  }

  /** They must be whole: a revision that is missing was lost to damage. */
  async #recentCommits(newest: number): Promise<LoggedCommit[]> {
    const log: LoggedCommit[] = [];
    let expected = Math.max(1, newest - KEPT_IDS + 1);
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
