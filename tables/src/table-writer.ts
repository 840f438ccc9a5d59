import { isStorageError, type Topic } from '@robustmq/core';
import { deletionTime } from '@robustmq/core/internal/runtime';
import type { TableSettings } from '@robustmq/core/internal/settings';
import { withExpired } from './accounting.ts';
import { isBehind, type LogEnds, readLogEnds, totalLag } from './backlog.ts';
import type { TableContext } from './context.ts';
import { dayOf } from './days.ts';
import { TableFolder } from './folder.ts';
import { type CopyPlan, LogCopy } from './log-copy.ts';
import { createRow, OpenTable } from './open-table.ts';
import { RetriedStep } from './retried-step.ts';
import { repairManifests } from './stored/repair-manifests.ts';
import { supersededFlag, updateSuperseded } from './superseded.ts';
import type { Horizon, TableHead } from './table-row.ts';
import type { StoredTable } from './table-rows.ts';
import { compact } from './upkeep/compact.ts';
import { dropDaysBefore, isExpiryDue } from './upkeep/drop-days.ts';
import { duePass, mergeBackfill } from './upkeep/merge-backfill.ts';
import { mayNeedRefresh, refreshEntries } from './upkeep/refresh-entries.ts';
import { deleteTableFiles, sweep } from './upkeep/sweep.ts';

/** The topic that currently writes to a table. */
export interface TableSource {
  readonly topic: Topic;
  readonly settings: TableSettings;
}

/** How long upkeep gives way after a request to copy at once. */
const UPKEEP_PAUSE_MS = 10_000;

/** Decides what one table needs next, on the node that writes it. */
export class TableWriter {
  readonly store: string;
  /** Offsets that the table lacked after the last round. */
  lag = 0;
  /** The monotonic time up to which the table has all records. */
  completeAt: number;
  /** The monotonic time since which the folder may answer under the name of a newer topic. */
  misleadingSince: number | undefined;
  readonly #context: TableContext;
  readonly #key: string;
  /** Each step fails and backs off on its own, so that failed upkeep never stops new records. */
  readonly #steps: Readonly<Record<'round' | 'read' | 'repair' | 'tidy' | 'refresh' | 'sweep' | 'hint', RetriedStep>>;
  #copiedAt = Number.NEGATIVE_INFINITY;
  #upkeepPausedUntil = Number.NEGATIVE_INFINITY;
  #copiedEnds: LogEnds | undefined;
  /** The table and version that the store's hint is known to name. */
  #published: Pick<TableHead, 'id' | 'version' | 'isSuperseded'> | undefined;
  #folder: TableFolder | undefined;
  /** Set while the round does work that can give way to a copy. */
  #upkeepFolder: TableFolder | undefined;
  #sweptList: string | undefined;
  #running: Promise<void> | undefined;
  #sweeping: Promise<void> | undefined;

  constructor(context: TableContext, key: string, store: string) {
    this.store = store;
    this.completeAt = context.clock.monotonic();
    this.#context = context;
    this.#key = key;
    const step = (maxDelayMs: number): RetriedStep => new RetriedStep(context, maxDelayMs);
    this.#steps = {
      round: step(10_000),
      read: step(10_000),
      repair: step(60_000),
      tidy: step(600_000),
      refresh: step(600_000),
      sweep: step(600_000),
      hint: step(600_000),
    };
  }

  get isBusy(): boolean {
    return this.#running !== undefined || this.#sweeping !== undefined;
  }

  /** True while a running round may not have written its commit's version hint yet. */
  get isPublishing(): boolean {
    const head = this.#context.rows.head(this.#key);
    return this.#running !== undefined && head !== undefined && !this.#isPublished(head);
  }

  /** Changes while a round stores files, unless copying keeps failing. */
  get activity(): number | undefined {
    const { round, read } = this.#steps;
    return (round.problem ?? read.problem) === undefined ? this.#folder?.puts : undefined;
  }

  get problem(): string | undefined {
    return Object.values(this.#steps).find(({ problem }) => problem !== undefined)?.problem;
  }

  /** Starts a round if there is work. An idle table causes no request to Meta or to its store. */
  poll(source: TableSource | undefined): void {
    this.misleadingSince = this.#isMisleading() ? (this.misleadingSince ?? this.#context.clock.monotonic()) : undefined;
    if (this.#running !== undefined || !this.#steps.round.isReady) return;
    this.#forgetObsoleteFailures(source);
    if (!this.#isCopyDue(source) && !this.#hasUpkeep(source) && !this.#hasUnreportedProblem()) return;
    this.#running = this.#runRound(source).finally(() => {
      this.#running = undefined;
    });
  }

  /** Interrupts upkeep, and starts a copy unless a round is running or must back off. Any node may call it. */
  copyNow(source: TableSource): void {
    this.#upkeepPausedUntil = this.#context.clock.monotonic() + UPKEEP_PAUSE_MS;
    if (this.#upkeepFolder !== undefined) this.#upkeepFolder.isInterrupted = true;
    const { round, read } = this.#steps;
    if (this.#running !== undefined || !round.isReady || !read.isReady) return;
    this.#copiedAt = Number.NEGATIVE_INFINITY;
    const copy = (): Promise<void> => round.run(() => this.#round(source));
    this.#running = this.#context.slots.run('round', this.store, copy).finally(() => {
      this.#running = undefined;
    });
  }

  /** Shortens the current backoff of copying. */
  retryWithin(ms: number): void {
    this.#steps.round.retryWithin(ms);
    this.#steps.read.retryWithin(ms);
  }

  async settled(): Promise<void> {
    await this.#running;
    await this.#sweeping;
  }

  #isMisleading(): boolean {
    const head = this.#context.rows.head(this.#key);
    if (head === undefined || this.#published?.isSuperseded) return false;
    return supersededFlag(this.#context.storage, head) === true && (!head.isDropping || this.#steps.round.isFailing);
  }

  /** A step that is not needed any more would never run again to clear its failure. */
  #forgetObsoleteFailures(source: TableSource | undefined): void {
    const head = this.#context.rows.head(this.#key);
    const { read, repair, tidy, refresh, sweep, hint } = this.#steps;
    if (head === undefined) hint.record(undefined);
    if (source === undefined) read.record(undefined);
    if (head === undefined || source === undefined || !this.#needsTidying(head, source)) tidy.record(undefined);
    if (head === undefined || !mayNeedRefresh(head)) refresh.record(undefined);
    if (head === undefined || head.isStandard) repair.record(undefined);
    if (head?.horizon === undefined) sweep.record(undefined);
  }

  #isCopyDue(source: TableSource | undefined): boolean {
    if (source === undefined) return false;
    const { round, read } = this.#steps;
    return round.isFailing || (read.isFailing && read.isReady) || this.#isNewCopyDue(source);
  }

  #isNewCopyDue({ topic, settings }: TableSource): boolean {
    if (topic.shards !== this.#copiedEnds?.offsets.length) return true;
    return this.#context.clock.monotonic() - this.#copiedAt >= settings.every;
  }

  #hasUpkeep(source: TableSource | undefined): boolean {
    const head = this.#context.rows.head(this.#key);
    if (head === undefined) return source !== undefined;
    if (head.isDropping || !this.#isPublished(head) || this.#isRepairDue(head) || this.#isRefreshDue(head)) return true;
    if (head.isSuperseded !== supersededFlag(this.#context.storage, head) || this.#isHintDue) return true;
    return this.#dueHorizon(head) !== undefined || (source !== undefined && this.#isTidyDue(head, source));
  }

  #isPublished({ id, version, isSuperseded }: TableHead): boolean {
    return (
      this.#published?.id === id && this.#published.version === version && this.#published.isSuperseded === isSuperseded
    );
  }

  get #isHintDue(): boolean {
    return this.#steps.hint.isFailing && this.#steps.hint.isReady;
  }

  #isRepairDue({ isStandard }: TableHead): boolean {
    if (isStandard || this.#context.slots.repairing.has(this.store) || this.#isUpkeepPaused()) return false;
    return this.#steps.repair.isReady;
  }

  #isUpkeepPaused(): boolean {
    return this.#context.clock.monotonic() < this.#upkeepPausedUntil;
  }

  #isRefreshDue(head: TableHead): boolean {
    return this.#steps.refresh.isReady && !this.#isUpkeepPaused() && mayNeedRefresh(head);
  }

  #isTidyDue(head: TableHead, source: TableSource): boolean {
    return this.#steps.tidy.isReady && !this.#isUpkeepPaused() && this.#needsTidying(head, source);
  }

  #needsTidying(head: TableHead, source: TableSource): boolean {
    if (duePass(head, this.#context.clock.wall(), source.settings.every) !== undefined) return true;
    return head.isCompactionDue === true || isExpiryDue(head, this.#firstKeptDay(source));
  }

  #firstKeptDay({ settings: { retention } }: TableSource): number {
    return retention < 0 ? Number.NEGATIVE_INFINITY : dayOf(deletionTime(this.#context.clock) - retention);
  }

  #dueHorizon({ horizon }: TableHead): Horizon | undefined {
    const { clock, graceMs } = this.#context;
    if (horizon === undefined || this.#sweeping !== undefined || !this.#steps.sweep.isReady) return undefined;
    return horizon.since + graceMs <= deletionTime(clock) ? horizon : undefined;
  }

  #hasUnreportedProblem(): boolean {
    const head = this.#context.rows.head(this.#key);
    return head !== undefined && head.problem !== this.problem;
  }

  async #runRound(source: TableSource | undefined): Promise<void> {
    const { round, read } = this.#steps;
    // failing tables take turns, so that their timeouts do not hold up the others
    await this.#context.slots.run(round.isFailing || read.isFailing ? 'retry' : 'round', this.store, async () => {
      await round.run(() => this.#round(source));
      // if Meta is unavailable, the next poll tries again
      if (this.#hasUnreportedProblem()) await this.#reportProblem().catch(() => {});
    });
  }

  async #round(source: TableSource | undefined): Promise<void> {
    const { rows, clock, signal } = this.#context;
    signal.throwIfAborted();
    // a retry only completes the last copy, so that the readable shards still commit once per interval
    const retried = source && !this.#isNewCopyDue(source) ? this.#copiedEnds : undefined;
    const startedAt = retried === undefined ? clock.monotonic() : this.#copiedAt;
    const ends =
      source && this.#isCopyDue(source) ? await readLogEnds(this.#context, source.topic, retried) : undefined;
    const next = rows.head(this.#key)?.next ?? {};
    if (ends !== undefined) this.lag = totalLag(ends, next);
    // an empty shard needs a position too, or records that it loses before their copy would not count as missed
    const mustCopy = ends !== undefined && isBehind(ends, next);
    if (ends !== undefined && !mustCopy) this.#copied(startedAt, ends);
    if (!mustCopy && !this.#hasUpkeep(source)) return;

    const table = await this.#open(source);
    if (table === undefined) {
      // a table that replaces this one begins at once
      this.#copiedAt = Number.NEGATIVE_INFINITY;
      return;
    }
    this.#folder = table.folder;
    // the next round copies, also while a failed repair backs off
    if (this.#isRepairDue(table.row)) return await this.#repair(table, source);
    const openedAt = clock.monotonic();
    if (source !== undefined && mustCopy)
      await this.#copy(table, { topic: source.topic, ends, firstKeptDay: this.#firstKeptDay(source) }, startedAt);
    await this.#expire(table);
    this.#notePublished(table);
    if (source !== undefined && this.#isTidyDue(table.row, source))
      await this.#runUpkeep('tidy', table, () => this.#tidy(table, source, clock.monotonic() - openedAt));
    if (this.#isRefreshDue(table.row))
      await this.#runUpkeep('refresh', table, () => table.change((draft) => refreshEntries(this.#context, draft)));
  }

  /** Undefined if the table does not exist any more. */
  async #open(source: TableSource | undefined): Promise<OpenTable | undefined> {
    const context = this.#context;
    const stored =
      (await context.rows.read(this.#key)) ?? (source && (await createRow(context, source.topic, this.store)));
    if (stored === undefined) return undefined;
    if (stored.row.isDropping || (source === undefined && stored.row.version === 0)) {
      await this.#drop(stored);
      return undefined;
    }
    const table = await OpenTable.open(context, await updateSuperseded(context, stored));
    // a hint is also checked before each sweep, which would delete the version that an outdated hint names
    const mustReconcile = !this.#isPublished(table.row) || this.#isHintDue || this.#dueHorizon(table.row) !== undefined;
    if (mustReconcile && !(await table.reconcile())) {
      const { topic, location } = table.row;
      context.logger.warn(
        { topic, location },
        "the table is newer than this cluster's metadata, so it is left as it is",
      );
      return undefined;
    }
    if (table.row.location !== table.folder.url) await table.change((draft) => draft.finish('replace'));
    return table;
  }

  async #repair(table: OpenTable, source: TableSource | undefined): Promise<void> {
    const context = this.#context;
    context.slots.repairing.add(this.store);
    try {
      this.#notePublished(table);
      let [endedAt, tookMs] = [0, 0];
      const copyRecords = async (): Promise<void> => {
        const startedAt = context.clock.monotonic();
        // each commit adds a snapshot to repair, so commits get only a third of the time
        if (source === undefined || !this.#isNewCopyDue(source) || startedAt < endedAt + 2 * tookMs) return;
        const ends = await readLogEnds(context, source.topic);
        await this.#copy(table, { topic: source.topic, ends, firstKeptDay: this.#firstKeptDay(source) }, startedAt);
        this.#notePublished(table);
        endedAt = context.clock.monotonic();
        tookMs = endedAt - startedAt;
      };
      await this.#runUpkeep('repair', table, () => repairManifests(context, table, copyRecords));
    } finally {
      context.slots.repairing.delete(this.store);
    }
  }

  async #runUpkeep(step: 'repair' | 'tidy' | 'refresh', table: OpenTable, run: () => Promise<void>): Promise<void> {
    this.#upkeepFolder = table.folder;
    await this.#steps[step].run(run);
    this.#upkeepFolder = undefined;
  }

  #notePublished({ row: { id, version, isSuperseded }, hintRefusal }: OpenTable): void {
    if (hintRefusal !== undefined || this.#isHintDue) this.#steps.hint.record(hintRefusal);
    this.#published = { id, version, isSuperseded };
  }

  async #drop(stored: StoredTable): Promise<void> {
    const { stores, rows, logger, signal } = this.#context;
    const { row } = stored;
    await this.#sweeping;
    try {
      if (row.version > 0) await deleteTableFiles(new TableFolder(await stores(row.store, row.topic), row, signal));
    } catch (error) {
      if (!isStorageError(error, 'ENGINE_UNKNOWN')) throw error;
      logger.warn(
        { location: row.location },
        'the files of a dropped table remain, because its store is not configured',
      );
    }
    await rows.delete(stored);
  }

  async #copy(table: OpenTable, plan: CopyPlan, startedAt: number): Promise<void> {
    let copy: LogCopy | undefined;
    await table.change((draft) => {
      copy = new LogCopy(this.#context, plan, draft);
      return copy.run();
    });
    if (copy?.mustRepeat) return await this.#copy(table, { ...plan, isRepeated: true }, startedAt);
    this.lag = totalLag(plan.ends, table.row.next);
    this.#copied(startedAt, { ...plan.ends, failure: plan.ends.failure ?? copy?.failure });
    if (copy?.hasMore) this.#copiedAt = Number.NEGATIVE_INFINITY;
  }

  #copied(startedAt: number, ends: LogEnds): void {
    const { failure } = ends;
    this.#copiedEnds = ends;
    this.#copiedAt = startedAt;
    this.#steps.read.record(failure);
    if (failure === undefined && this.lag === 0) this.completeAt = startedAt;
  }

  async #tidy(table: OpenTable, source: TableSource, copyMs: number): Promise<void> {
    const firstKeptDay = this.#firstKeptDay(source);
    if (isExpiryDue(table.row, firstKeptDay))
      await table.change(async (draft) => withExpired(draft.base, await dropDaysBefore(draft, firstKeptDay)));
    if (table.row.isCompactionDue) await table.change((draft) => compact(this.#context, draft));
    const pass = duePass(table.row, this.#context.clock.wall(), source.settings.every);
    if (pass !== undefined) await table.change((draft) => mergeBackfill(this.#context, draft, pass, copyMs));
  }

  /** The sweep runs beside later rounds, since it may delete thousands of files. A later round records its end. */
  async #expire(table: OpenTable): Promise<void> {
    const { slots, clock } = this.#context;
    const horizon = this.#dueHorizon(table.row);
    if (horizon === undefined) return;
    if (this.#sweptList === horizon.list) return await table.advanceHorizon();
    await table.expireSnapshots(horizon);
    const isLast = table.row.snapshots.length === 1;
    const extent = isLast || dayOf(horizon.since) !== dayOf(deletionTime(clock)) ? 'all' : 'recent';
    const run = async (): Promise<void> => {
      await slots.run('sweep', this.store, () => sweep(table.folder, horizon, extent, table.row.history?.path));
      this.#sweptList = horizon.list;
    };
    this.#sweeping = this.#steps.sweep.run(run).finally(() => {
      this.#sweeping = undefined;
    });
  }

  /** Stores the problem in the row, so that every node can show it. */
  async #reportProblem(): Promise<void> {
    const { rows, logger, signal } = this.#context;
    signal.throwIfAborted();
    const stored = await rows.read(this.#key);
    if (stored === undefined) return;
    const { problem } = this;
    await rows.write({ ...stored.row, problem }, stored.revision);
    const { topic } = stored.row;
    const stateOf = `table/${topic}`;
    if (problem === undefined) logger.info({ stateOf, topic }, 'the table has recovered');
    else logger.warn({ stateOf, topic, problem }, 'the table cannot be updated; retrying');
  }
}
