import type { Clock, Logger, MaintainOptions, Random, SegmentConfigs, SegmentId, StorageError } from '@robustmq/core';
import type { Members } from '../members.ts';
import { ensembleOf, isAmong, type Member } from '../placement.ts';
import { allCopies, type CopyStore, type Replica } from '../replica/replica.ts';
import type { RestoredDisk } from '../restored-disk.ts';
import type { Disk, SegmentRow } from '../rows.ts';
import type { KnownSegment, SegmentRows } from '../segment-rows.ts';
import { type JournalSettings, replicasOf } from '../settings.ts';
import type { JournalWriter } from '../writer/journal-writer.ts';
import { Healer } from './healer.ts';
import { Scrubber } from './scrubber.ts';
import { throttle } from './throttle.ts';

export interface UpkeepOptions {
  readonly settings: JournalSettings;
  readonly rows: SegmentRows;
  readonly members: Members;
  readonly replica: Replica;
  readonly store: CopyStore;
  readonly restored: RestoredDisk | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Copies that no row names are deleted after so long: one may be about to get its row. */
const ORPHAN_MS = 3_600_000;
/** While nothing is missing and nobody comes or goes, all rows are read once in so long. */
const REST_MS = 60_000;
const SCRUB_BYTES_PER_SECOND = 10_000_000;

/** Brings copies to where they should be: of what is written, by the next segment; of what is sealed, by copying. */
export class Upkeep {
  readonly #options: UpkeepOptions;
  readonly #healer: Healer;
  readonly #scrubber: Scrubber;
  readonly #closing = new AbortController();
  /** Copies here that no row names, and since when. */
  readonly #orphans = new Map<string, number>();
  /** Segments that had too few copies when this node looked last. */
  lacking = 0;
  /** And those with a copy to make, move or drop. */
  misplaced = 0;
  /** The members and settings with which those two were counted. */
  #counted: string | undefined;
  #configs: SegmentConfigs | undefined;
  #healing: Promise<void> | undefined;
  /** When, and with which members and settings, nothing was left to do. */
  #well: { readonly at: number; readonly view: string } | undefined;

  constructor(options: UpkeepOptions) {
    this.#options = options;
    const { clock, settings, store } = options;
    const { signal } = this.#closing;
    const paced = { clock, signal, slowAppendMs: settings.slowAppendMs, synced: () => store.copies.synced() };
    this.#scrubber = new Scrubber(options, throttle({ ...paced, bytesPerSecond: SCRUB_BYTES_PER_SECOND }));
    this.#healer = new Healer({
      ...{ ...options, signal },
      pace: throttle({ ...paced, bytesPerSecond: settings.backfillBytesPerSecond }),
      wanted: (id, row) => this.#wanted(id, row),
      damaged: (...seen) => this.damaged(...seen),
    });
  }

  /** A copy can't be read: unless it has only moved, its node is told, which checks it and makes it again from another. */
  damaged(id: SegmentId, copy: string, disk: Disk, error: StorageError): void {
    const { rows, logger } = this.#options;
    const tell = (known: KnownSegment | undefined): void => {
      if (known === undefined || !isAmong(disk, known.row.replicas)) return;
      logger.error({ segment: id, node: disk.node, err: error }, 'a copy of a segment cannot be read: another one is');
      this.#alert(id, copy, disk);
    };
    rows
      .get(id)
      .then(tell)
      .catch(() => {}); // it reads each copy from time to time
  }

  /** A segment was sealed: those who are to make or drop a copy need not find out by themselves. */
  sealed(id: SegmentId, row: SegmentRow): void {
    for (const disk of this.#movers(id, row, this.#options.members.known)) this.#alert(id, row.copy, disk);
  }

  /** Looks who is there and what follows from that. What takes long goes on behind it. */
  async round(writers: ReadonlyMap<SegmentId, JournalWriter>, { signal, configs }: MaintainOptions): Promise<void> {
    const { members, logger } = this.#options;
    this.#configs = configs;
    const all = await members.survey();
    const living = all.filter(({ presence }) => presence === 'up');
    for (const [id, writer] of writers) {
      if (signal.aborted) return;
      for (const disk of writer.row.replicas) if (!isAmong(disk, living)) await writer.leaveOut(disk.node);
      if (this.#movers(id, writer.row, living).length > 0) writer.rollSoon();
      for (const { node, isUnverified } of living) if (isUnverified === true) await writer.rollUnlessIntact(node);
    }
    const view = JSON.stringify([all, configs?.revision]);
    if (this.#isWell(view)) return;
    if (view !== this.#counted) await this.#count(view);
    this.#healing ??= this.#heal(view)
      .catch((error: unknown) => {
        if (!this.#closing.signal.aborted) logger.warn({ err: error }, 'copies could not be looked after');
      })
      .finally(() => {
        this.#healing = undefined;
      });
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#healing;
  }

  #wanted(id: SegmentId, row: SegmentRow): number {
    const config = this.#configs?.of(id);
    return config === undefined ? row.wanted : replicasOf(this.#options.settings, config);
  }

  /** Those that should have a copy and have none, or the other way round. */
  #movers(id: SegmentId, row: SegmentRow, members: readonly Member[]): Member[] {
    const ensemble = ensembleOf(id, { ...row, wanted: this.#wanted(id, row) }, members);
    return members.filter((one) => one.presence === 'up' && isAmong(one, ensemble) !== isAmong(one, row.replicas));
  }

  #alert(id: SegmentId, copy: string, { node, storage }: Disk): void {
    this.#options.members
      .of(node)
      .suspect({ copy, storage }, { id })
      .catch(() => {}); // it reads all rows from time to time
  }

  #isWell(view: string): boolean {
    const { clock, replica } = this.#options;
    if (this.#well?.view !== view || replica.suspects.size > 0) return false;
    return clock.monotonic() - this.#well.at < REST_MS;
  }

  /** Updates the gauges without waiting for a pass, which may have hours of copying ahead. */
  async #count(view: string): Promise<void> {
    const found = { lacking: 0, misplaced: 0 };
    for await (const page of this.#options.rows.pages()) this.#addUp(page, found);
    this.lacking = found.lacking;
    this.misplaced = found.misplaced;
    this.#counted = view;
  }

  #addUp(page: readonly KnownSegment[], found: { lacking: number; misplaced: number }): void {
    const { known: members } = this.#options.members;
    found.lacking += page.filter((known) => known.row.state === 'SEALED' && this.#isLacking(known)).length;
    found.misplaced += page.filter(({ id, row }) => this.#movers(id, row, members).length > 0).length;
  }

  async #heal(view: string): Promise<void> {
    const { rows, store, members, replica, clock, restored } = this.#options;
    const here = await allCopies(store);
    const named = new Set<string>();
    const began = clock.monotonic();
    const found = { lacking: 0, misplaced: 0, busy: 0 };
    for await (const page of rows.pages()) {
      this.#addUp(page, found);
      // a pass with much to copy takes long: what it has found shows meanwhile
      this.lacking = Math.max(this.lacking, found.lacking);
      this.misplaced = Math.max(this.misplaced, found.misplaced);
      for (const known of page) {
        if (this.#closing.signal.aborted) return;
        named.add(known.row.copy);
        const hadWork = known.row.state === 'SEALED' && (await this.#look(known, here.has(known.row.copy)));
        if (hadWork || (await this.#isInDoubt(known))) found.busy++;
      }
    }
    for (const id of [...replica.suspects]) if ((await rows.get(id)) === undefined) replica.suspects.delete(id);
    this.#scrubber.keep(here);
    if (view === this.#counted) {
      this.lacking = found.lacking;
      this.misplaced = found.misplaced;
    }
    this.#well = found.misplaced + found.busy === 0 ? { at: began, view } : undefined;
    if (restored?.isUnverified === true && found.busy === 0) await restored.verified(members);
    // a Meta without a single segment is not the one that these belong to
    if (named.size > 0) await this.#sweep(new Set([...here].filter((copy) => !named.has(copy))));
  }

  /** The row names this node's restored disk, which may not have what the row says. */
  async #isInDoubt({ row }: KnownSegment): Promise<boolean> {
    const { restored, members } = this.#options;
    if (restored?.isUnverified !== true || !isAmong(members.self, row.replicas)) return false;
    return row.state === 'SEALED' ? this.#scrubber.isDamaged(row.copy) : !(await restored.isCurrent(row));
  }

  #isLacking({ id, row }: KnownSegment): boolean {
    const { known } = this.#options.members;
    const whole = known.filter((member) => member.presence !== 'away' && isAmong(member, row.replicas));
    return whole.length < Math.min(this.#wanted(id, row), known.filter(({ isJournal }) => isJournal).length);
  }

  /** @returns whether this node had something to do for the segment */
  async #look(known: KnownSegment, isHere: boolean): Promise<boolean> {
    const { members, replica, logger } = this.#options;
    const isSuspect = replica.suspects.delete(known.id);
    try {
      if (isAmong(members.self, known.row.replicas) && !(await this.#scrubber.check(known, isSuspect))) return true;
      return await this.#healer.heal(known, isHere);
    } catch (error) {
      if (this.#closing.signal.aborted) throw error;
      if (isSuspect) replica.suspects.add(known.id);
      logger.warn({ segment: known.id, err: error }, 'a copy of a segment could not be looked after yet');
      return true;
    }
  }

  async #sweep(unnamed: ReadonlySet<string>): Promise<void> {
    const { clock, replica, members, logger } = this.#options;
    const now = clock.monotonic();
    for (const copy of [...this.#orphans.keys()]) if (!unnamed.has(copy)) this.#orphans.delete(copy);
    for (const copy of unnamed) {
      const since = this.#orphans.get(copy) ?? now;
      this.#orphans.set(copy, since);
      if (now - since < ORPHAN_MS || this.#closing.signal.aborted) continue;
      await replica.delete({ copy, storage: members.self.storage });
      this.#orphans.delete(copy);
      logger.info({ copy }, 'a copy that belongs to no segment was deleted');
    }
  }
}
