import { StorageError, type Topic } from '@robustmq/core';
import { deletionTime, isOverwriteRefusal } from '@robustmq/core/internal/runtime';
import type { TableContext } from './context.ts';
import { dayOf } from './days.ts';
import { Draft } from './draft.ts';
import { metadataPath, TableFolder, VERSION_HINT } from './folder.ts';
import { readHistory } from './history.ts';
import { tableMetadata } from './iceberg/metadata.ts';
import { newestInFolder, newestVersion, rewind } from './rewind.ts';
import { BASE_COLUMNS } from './schema.ts';
import { closedVersion, closeFolder, reopenFolder } from './superseded.ts';
import { type Horizon, keyOf, type TableRow } from './table-row.ts';
import type { StoredTable } from './table-rows.ts';

/**
 * Commits to one table. Any number of nodes may try at once: each commit is guarded by the row that it is based on, so
 * only one of them succeeds. After an error, read the row again and open the table anew.
 */
export class OpenTable {
  readonly folder: TableFolder;
  /** Set while readers without a catalog find an old version. */
  hintRefusal: StorageError | undefined;
  readonly #context: TableContext;
  #stored: StoredTable;

  private constructor(context: TableContext, stored: StoredTable, folder: TableFolder) {
    this.folder = folder;
    this.#context = context;
    this.#stored = stored;
  }

  static async open(context: TableContext, stored: StoredTable): Promise<OpenTable> {
    const { row } = stored;
    const store = await context.stores(row.store, row.topic);
    if (row.rewind !== undefined) {
      const folder = new TableFolder(store, row, context.signal);
      const table = new OpenTable(context, { ...stored, row: await newestInFolder(folder, row) }, folder);
      await table.change((draft) => rewind(context, draft, row));
      return table;
    }
    if (row.version > 0) return new OpenTable(context, stored, new TableFolder(store, row, context.signal));
    const folder = await TableFolder.claim(store, row, context.signal);
    const table = new OpenTable(context, { ...stored, row: { ...row, isStandard: true } }, folder);
    await table.change((draft) => draft.finish('append'));
    return table;
  }

  get row(): TableRow {
    return this.#stored.row;
  }

  /** Commits the row that `write` returns. */
  async change(write: (draft: Draft) => Promise<TableRow>): Promise<void> {
    const draft = await Draft.open(this.#context, this.folder, this.row);
    let row: TableRow | undefined;
    try {
      row = await write(draft);
      this.#stored = await this.#context.rows.write(row, this.#stored.revision);
    } catch (error) {
      // otherwise retries could fill the store before the next sweep; if this fails too, the sweep deletes the files
      if (row === undefined) await draft.discard().catch(() => {});
      throw error;
    }
    this.#count(draft.base, row);
    if (row.version !== draft.base.version) await this.#publish();
  }

  /** Removes the snapshots before the horizon from the metadata, so that their files can be swept. */
  async expireSnapshots({ keptFrom, ...horizon }: Horizon): Promise<void> {
    const { row, revision } = this.#stored;
    const snapshots = row.snapshots.filter(({ version }) => version >= horizon.version);
    if (snapshots.length === row.snapshots.length && keptFrom === undefined) return;
    const kept = await readHistory(this.#context.histories, this.folder, { ...row, snapshots, horizon });
    const history = row.history && { ...row.history, count: kept.snapshots.length - snapshots.length };
    const version = row.version + 1;
    const countedVersion = row.countedVersion === row.version ? version : undefined;
    const expired = { ...row, snapshots, history, horizon, version, countedVersion };
    this.#stored = await this.#context.rows.write(expired, revision);
    await this.#publish();
  }

  /** After a sweep, starts the grace period for the snapshots that were replaced in the meantime. */
  async advanceHorizon(): Promise<void> {
    // a Spark stream's position is always an append, and the stream fails if that expires before there is a newer one
    if (this.row.snapshots.at(-1)?.operation !== 'append') await this.change((draft) => draft.finish('append'));
    const { row, revision } = this.#stored;
    const current = row.snapshots.at(-1);
    const horizon =
      current === undefined || current.version === row.horizon?.version
        ? undefined
        : {
            version: current.version,
            list: current.list,
            since: deletionTime(this.#context.clock),
            keptFrom: row.horizon?.version,
          };
    this.#stored = await this.#context.rows.write({ ...row, horizon }, revision);
  }

  /**
   * Makes the files for readers without a catalog match the row, since the last writer may have crashed after its
   * commit.
   * @returns false if the store is ahead of Meta, as after the restore of a backup. The row is then deleted and the
   * files are left alone, because the log may now have other records at the same offsets.
   */
  async reconcile(): Promise<boolean> {
    const { folder, row } = this;
    await folder.checkMark();
    const hint = await folder.find(VERSION_HINT);
    const closed = hint === undefined ? await closedVersion(folder) : undefined;
    const hinted = closed ?? Number(hint);
    // the hint is old if the store has refused to overwrite it
    const newest =
      hint === undefined || hinted === row.version ? hinted : Math.max(hinted, await newestVersion(folder));
    if (newest > row.version && (await folder.find(metadataPath(newest)))?.includes(row.id)) {
      // the guard fails if another node has simply committed since the row was read
      await this.#context.rows.delete(this.#stored);
      return false;
    }
    const isClosed = closed !== undefined;
    if (isClosed && !row.isSuperseded) await reopenFolder(folder);
    if (hinted !== row.version || isClosed !== (row.isSuperseded === true)) await this.#publish(true);
    return true;
  }

  async #publish(isRepeated = false): Promise<void> {
    for (let row = this.row; ;) {
      const history = await readHistory(this.#context.histories, this.folder, row);
      const metadata = Buffer.from(JSON.stringify(tableMetadata(row, history)));
      const path = metadataPath(row.version);
      if (!(isRepeated && (await this.folder.find(path))?.equals(metadata))) await this.folder.put(path, metadata);
      if (row.isSuperseded) await closeFolder(this.folder, row.version, metadata);
      else await this.#putHint(row.version);
      // if this node was paused, it may just have overwritten a newer writer's hint
      const latest = (await this.#context.rows.read(keyOf(row)))?.row;
      if (latest?.id !== row.id || latest.isDropping) return;
      if (latest.version === row.version && latest.isSuperseded === row.isSuperseded) return;
      row = latest;
    }
  }

  /** Iceberg fixes this name, so a write-once or versioned store may refuse it. The table continues without it. */
  async #putHint(version: number): Promise<void> {
    try {
      await this.folder.put(VERSION_HINT, Buffer.from(`${version}`));
      this.hintRefusal = undefined;
    } catch (cause) {
      if (!isOverwriteRefusal(cause)) throw cause;
      const message = `only the catalog has its new rows, because the store refuses to overwrite ${VERSION_HINT} (${cause.message})`;
      const hint = 'Read the table through the catalog, or move it to a store that allows overwrites';
      this.hintRefusal = new StorageError(cause.code, message, { hint, cause });
    }
  }

  #count(before: TableRow, after: TableRow): void {
    const { counters, logger } = this.#context;
    const missed = after.missed - before.missed;
    counters.commits.value += after.version - before.version;
    counters.rows.value += Math.max(0, after.totals.rows - before.totals.rows);
    counters.undecoded.value += after.undecoded - before.undecoded;
    counters.ambiguous.value += (after.ambiguous ?? 0) - (before.ambiguous ?? 0);
    for (const [reason, counter] of counters.skipped)
      counter.value += Math.max(0, (after.skipped?.[reason] ?? 0) - (before.skipped?.[reason] ?? 0));
    counters.missed.value += missed;
    if (missed > 0) logger.warn({ topic: after.topic, missed }, 'offsets left the log before the table had them');
    if (before.skipped?.tooOld === undefined && after.skipped?.tooOld !== undefined)
      logger.warn({ topic: after.topic }, 'the table skips records whose timestamps are older than table.retention');
  }
}

/** Creates version 0, which needs no store. It gives the table its id, and a place to report problems. */
export function createRow({ rows, random, clock }: TableContext, topic: Topic, store: string): Promise<StoredTable> {
  const row: TableRow = {
    id: random.uuid(),
    topic: topic.name,
    topicId: topic.id,
    store,
    folder: '',
    location: '',
    version: 0,
    next: {},
    totals: { rows: 0, files: 0, bytes: 0 },
    undecoded: 0,
    missed: 0,
    compactedDay: dayOf(clock.wall()),
    columns: BASE_COLUMNS,
    snapshots: [],
  };
  return rows.write(row, 0);
}
