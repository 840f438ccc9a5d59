import { dirname, join } from 'node:path';
import { describeError, type EngineContext, StorageError } from '@robustmq/core';
import { ClassicLevel } from 'classic-level';
import { type Change, Draft } from './draft.ts';
import { LogNames, syncDirectory } from './names.ts';
import { Proof } from './proof.ts';
import {
  damagedError,
  decodeRow,
  deletionMarkerKey,
  encodeRow,
  FORMAT,
  keyOfDeletionMarker,
  MEDIUM_KEY,
  type MediumRow,
  rangeOf,
  rowChecksum,
  type SegmentRow,
  segmentKey,
  stateKey,
} from './rows.ts';
import { MAX_BATCH_BYTES, type Settings } from './settings.ts';

export type Level = ClassicLevel<Buffer, Uint8Array>;

const WRITE_BUFFER_BYTES = 2 * MAX_BATCH_BYTES;
/**
 * Maximum time between updates of the proof file (the commit count, see proof.ts) while commits arrive continuously.
 */
const PROOF_WITHIN_MS = 1000;
/**
 * LevelDB reclaims deleted space on its own schedule. Deleting a segment of at least this size triggers a compaction.
 */
const COMPACT_FROM_BYTES = 4 * 1024 * 1024;

/**
 * Open databases by directory. The holder of the directory lock owns the database. An instance in this process that has
 * lost that lock without being closed was abandoned by a test, and still holds LevelDB's own lock.
 */
const OPEN_DATABASES = new Map<string, Database>();

/**
 * One LevelDB, an in-memory copy of its segment rows, and the proof file that records how many commits it must contain.
 */
export class Database {
  readonly #ctx: EngineContext<Settings>;
  readonly #dir: string;
  readonly #proof: Proof;
  #level: Level;
  #logs: LogNames;
  #medium: MediumRow;
  #segments: Map<string, SegmentRow> = new Map();
  #timer: { cancel(): void } | undefined;
  #proofUpdatedAt: number;
  #sweeping: Promise<void> = Promise.resolve();
  #proofUpdate: Promise<void> = Promise.resolve();
  #closed = false;
  #closing: Promise<void> | undefined;
  /** Set after a failed write. {@link reopen} must be called before the next write. */
  broken = false;

  static async open(ctx: EngineContext<Settings>, dir: string): Promise<Database> {
    await OPEN_DATABASES.get(dir)?.close();
    const proof = await Proof.open(join(dir, 'proof'));
    let level: Level | undefined;
    try {
      level = await openLevel(ctx, dir, proof.commits === 0);
      const { medium, segments } = await load(level, proof.commits, () => ctx.random.uuid());
      await syncDirectory(dir);
      await syncDirectory(dirname(dir));
      const database = new Database(ctx, dir, proof, level, medium);
      database.#segments = segments;
      await database.#logs.sync();
      OPEN_DATABASES.set(dir, database);
      await proof.write(medium.commits);
      await database.#sweepLeftovers();
      return database;
    } catch (error) {
      OPEN_DATABASES.delete(dir);
      await level?.close().catch(() => {});
      await proof.close();
      throw toStorageError(error, dir);
    }
  }

  private constructor(ctx: EngineContext<Settings>, dir: string, proof: Proof, level: Level, medium: MediumRow) {
    this.#ctx = ctx;
    this.#dir = dir;
    this.#proof = proof;
    this.#level = level;
    this.#logs = new LogNames(join(dir, 'db'), WRITE_BUFFER_BYTES);
    this.#medium = medium;
    this.#proofUpdatedAt = ctx.clock.monotonic();
  }

  get level(): Level {
    return this.#level;
  }

  get incarnation(): string {
    return this.#medium.incarnation;
  }

  get(id: string): SegmentRow | undefined {
    return this.#segments.get(id);
  }

  ids(): string[] {
    return [...this.#segments.keys()].sort();
  }

  draft(): Draft {
    return new Draft(this.#medium, this.#segments);
  }

  /**
   * Resolves once the whole draft is durable, and only then makes it visible. After a failure the outcome is unknown
   * until {@link reopen}.
   */
  async commit(draft: Draft): Promise<void> {
    if (draft.changes.length === 0 && draft.touched.size === 0) return;
    const medium = draft.finish();
    await this.#write(draft.changes);
    this.#medium = medium;
    for (const [id, row] of draft.touched) {
      if (row === undefined) this.#segments.delete(id);
      else this.#segments.set(id, row);
    }
    this.#scheduleProofUpdate();
  }

  /**
   * After a failed write, LevelDB may continue after a half-written entry and would drop everything from there at its
   * next start. Restarting it now turns its log into a synced table, which either contains the failed commit or does
   * not.
   */
  async reopen(): Promise<void> {
    await this.#sweeping;
    await this.#level.close();
    this.#level = await openLevel(this.#ctx, this.#dir, false);
    await this.#logs.sync();
    const { medium, segments } = await load(this.#level, this.#medium.commits);
    this.#medium = medium;
    this.#segments = segments;
    this.broken = false;
  }

  /** Removes the rows of a key in the background, one key at a time. Unfinished work is completed at the next start. */
  sweep({ key, bytes }: { readonly key: number; readonly bytes: number }): Promise<void> {
    const sweeping = this.#sweeping.then(() => this.#logs.duringUnsizedWrites(() => this.#sweep(key, bytes)));
    this.#sweeping = sweeping.catch((error) => {
      this.broken = true;
      this.#ctx.logger.warn(
        { error: describeError(error) },
        'deleted data could not be removed; it will be removed at the next start',
      );
    });
    return this.#sweeping;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#closed = true;
    if (OPEN_DATABASES.get(this.#dir) === this) OPEN_DATABASES.delete(this.#dir);
    this.#timer?.cancel();
    await this.#sweeping;
    await this.#updateProof();
    try {
      await this.#level.close();
    } finally {
      await this.#proof.close();
    }
  }

  async #write(changes: readonly Change[]): Promise<void> {
    try {
      await this.#level.batch([...changes], { sync: true });
      await this.#logs.wrote(changes);
    } catch (error) {
      this.broken = true;
      throw error;
    }
  }

  async #sweepLeftovers(): Promise<void> {
    const keys = (await this.#level.keys(rangeOf('d')).all()).map(keyOfDeletionMarker);
    for (const key of keys) await this.#sweep(key, COMPACT_FROM_BYTES);
  }

  async #sweep(key: number, bytes: number): Promise<void> {
    if (this.#closed) return;
    for (const kind of ['b', 't'] as const) {
      const { gte, lt } = rangeOf(kind, key);
      await this.#level.clear({ gte, lt });
      if (kind === 'b' && bytes >= COMPACT_FROM_BYTES && !this.#closed) await this.#level.compactRange(gte, lt);
    }
    await this.#level.del(deletionMarkerKey(key));
  }

  /** Schedules an update of the proof file for when commits pause, or after `PROOF_WITHIN_MS` at the latest. */
  #scheduleProofUpdate(): void {
    if (this.#closed || this.#timer !== undefined) return;
    const { clock, config } = this.#ctx;
    const seen = this.#medium.commits;
    this.#timer = clock.timer(config.proofIdleMs, () => {
      this.#timer = undefined;
      const late = clock.monotonic() - this.#proofUpdatedAt >= PROOF_WITHIN_MS;
      if (seen === this.#medium.commits || late) this.#updateProof().catch(() => {});
      else this.#scheduleProofUpdate();
    });
  }

  #updateProof(): Promise<void> {
    this.#proofUpdatedAt = this.#ctx.clock.monotonic();
    const { commits } = this.#medium;
    this.#proofUpdate = this.#proofUpdate
      .then(() => this.#proof.write(commits))
      .catch((error) => {
        // the proof is only a precaution: all acknowledged data is already synced
        this.#ctx.logger.warn({ error: describeError(error) }, 'the number of commits could not be written');
      });
    return this.#proofUpdate;
  }
}

/** Converts a LevelDB error to a StorageError. */
export function toStorageError(error: unknown, where: string): StorageError {
  if (error instanceof StorageError) return error;
  const codes = [codeOf(error), codeOf((error as { cause?: unknown } | undefined)?.cause)];
  const code = codes.includes('LEVEL_LOCKED')
    ? 'DIRECTORY_LOCKED'
    : codes.includes('LEVEL_CORRUPTION')
      ? 'CORRUPT'
      : 'IO_ERROR';
  return new StorageError(code, 'LevelDB failed', { where, cause: error });
}

function codeOf(error: unknown): unknown {
  return typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined;
}

async function openLevel(ctx: EngineContext<Settings>, dir: string, createIfMissing: boolean): Promise<Level> {
  const level: Level = new ClassicLevel<Buffer, Uint8Array>(join(dir, 'db'), {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    // a directory that held data and is now empty is damaged, not new
    createIfMissing,
    // producers already compress their batches
    compression: false,
    cacheSize: ctx.config.cacheBytes,
    writeBufferSize: WRITE_BUFFER_BYTES,
    maxFileSize: 4 * MAX_BATCH_BYTES,
  });
  await level.open();
  return level;
}

/** Loads all segment rows and verifies them against the digest in the medium row. */
async function load(
  level: Level,
  commits: number,
  incarnation?: () => string,
): Promise<{ medium: MediumRow; segments: Map<string, SegmentRow> }> {
  const medium = await loadMedium(level, commits, incarnation);
  const segments = new Map<string, SegmentRow>();
  let digest = 0;
  for await (const [key, value] of level.iterator(rangeOf('s'))) {
    const bytes = Buffer.from(value);
    const row = decodeRow<SegmentRow>(key, bytes);
    if (!segmentKey(row.id).equals(key)) throw damagedError(`the row of ${row.id}`);
    digest ^= rowChecksum(bytes);
    segments.set(row.id, row);
  }
  if (digest >>> 0 !== medium.digest) throw damagedError('a row of a segment');
  return { medium, segments };
}

async function loadMedium(level: Level, commits: number, incarnation?: () => string): Promise<MediumRow> {
  // avoid `get`, which first consults a filter that has no checksum
  const [found] = await level.iterator({ gte: MEDIUM_KEY, lte: MEDIUM_KEY }).all();
  if (found !== undefined) {
    const medium = decodeRow<MediumRow>(found[0], Buffer.from(found[1]));
    if (medium.format > FORMAT)
      throw new StorageError(
        'FORMAT_TOO_NEW',
        `the database has format ${medium.format}, but this version reads format ${FORMAT}`,
      );
    if (medium.commits < commits)
      throw damagedError(`the data of the last ${commits - medium.commits} of ${commits} commits`);
    return medium;
  }
  const [anyKey] = await level.keys({ limit: 1 }).all();
  if (commits > 0 || anyKey !== undefined || incarnation === undefined) throw damagedError('the row of the medium');
  const medium: MediumRow = { format: FORMAT, incarnation: incarnation(), commits: 1, nextKey: 1, digest: 0 };
  await level.batch([{ type: 'put', key: MEDIUM_KEY, value: encodeRow(MEDIUM_KEY, medium) }], { sync: true });
  return medium;
}

/** @throws CORRUPT */
export async function loadState(level: Level, { key, id }: SegmentRow): Promise<Uint8Array> {
  const [found] = await level.values({ gte: stateKey(key), lte: stateKey(key) }).all();
  if (found === undefined) throw damagedError(`the state of ${id}`);
  return found;
}
