/**
 * Takes a snapshot at each interval, on one node of the cluster:
 *
 *     store the changes -> write the manifest -> name it in Meta -> merge, verify and prune
 *
 * The commit to Meta fails if another node has taken the schedule over, so only one node ever prunes.
 */

import { isDeepStrictEqual } from 'node:util';
import { readKeep, recordBackedUp } from '../../chain/backed-up.ts';
import type { BlobStore } from '../../engine.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { errorMessage } from '../../runtime/error-message.ts';
import { isStorageError, messageWithHint, RobustError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/world.ts';
import { servicesOf } from '../../storage/services.ts';
import { allSnapshotsIn, foldersIn, isUnreadable } from '../catalog.ts';
import { snapshotDisturbedError } from '../cut.ts';
import { isDamage } from '../damage-marks.ts';
import { SnapshotFolder } from '../folder.ts';
import { SCHEDULED_NAME, type SnapshotManifest, timeOfName } from '../format.ts';
import { readOrigin } from '../origin-row.ts';
import { pruneSnapshots } from '../prune.ts';
import { readTableRows, usesTableDirectory } from '../table-rows.ts';
import { clusterFields, type TakeOptions } from '../take.ts';
import { leavingPin } from './leaving-pin.ts';
import { leftOutTopics } from './left-out.ts';
import { DAILY_LEVEL } from './merge.ts';
import { Neighbors } from './neighbors.ts';
import { readPin } from './pins.ts';
import { putSchedule, readSchedule, type ScheduleRow, type StoredSchedule } from './row.ts';
import { Series, type SeriesOptions, type Taken } from './series.ts';

const POLL_MS = 5000;
/** After this many failures in a row, another node may try. */
const MAX_FAILURES = 5;
/** In failures. A new series reads all manifests again. */
const ABANDON_AFTER = 40;
const MAX_NAMED = 20;
const NOW_KEPT =
  'stores now keep deleted records for snapshots.keep, beyond storage.eraseWithinMs. To prevent that, set snapshots.keepDeleted to false';

export interface ScheduleOptions extends SeriesOptions, Pick<TakeOptions, 'cluster' | 'server'> {
  readonly node: number;
  readonly logger: Logger;
  /** False: stores do not keep deleted records for the snapshots. */
  readonly keepsDeleted?: boolean;
  engines(): Promise<Pick<TakeOptions, 'addedEngines' | 'archives'>>;
  withStore(run: (store: BlobStore) => Promise<void>): Promise<void>;
  /** Asks another node for its {@link SnapshotSchedule.isWorking}. */
  isWorking(node: number): Promise<boolean>;
}

export class SnapshotSchedule {
  readonly #options: ScheduleOptions;
  readonly #neighbors: Neighbors;
  readonly #startedEmpty: boolean;
  #loggedConflict: string | undefined;
  #stored: StoredSchedule = { row: undefined, revision: 0 };
  #series: Series | undefined;
  #folder: SnapshotFolder | undefined;
  #failures = 0;
  #hasKeep = false;
  #isStarted = false;
  /** In monotonic ms. */
  #dueAt = 0;

  constructor(options: ScheduleOptions) {
    this.#options = options;
    this.#neighbors = new Neighbors(options);
    this.#startedEmpty = [...options.storage.topics()].every(({ internal }) => internal);
    const pins = options.copiesArchives ? undefined : servicesOf(options.storage).pins;
    pins?.inShards.set(
      'scheduled snapshot',
      leavingPin((topic) => this.#savedAt(topic)),
    );
  }

  /** As of a few seconds ago, on every node. */
  get row(): ScheduleRow | undefined {
    return this.#stored.row;
  }

  get isWorking(): boolean {
    return this.#isStarted && this.#failures < MAX_FAILURES && !this.#options.signal.aborted;
  }

  /** Resolves when the signal has aborted. */
  async run(): Promise<void> {
    const { clock, signal, logger, everyMs } = this.#options;
    this.#isStarted = true;
    while (!signal.aborted) {
      await this.#step().catch((error: unknown) =>
        logger.debug({ err: error }, 'the snapshot schedule cannot be read'),
      );
      const leftMs = this.#dueAt - clock.monotonic();
      await sleep(this.#options, Math.min(POLL_MS, leftMs > 0 ? leftMs : everyMs));
    }
  }

  #savedAt(name: string): number {
    const { stale = [], staleShards = 0, takenAt = 0 } = this.row?.newest ?? {};
    // the shards that are not named are no further behind than the last one that is
    const unnamed = staleShards > stale.length ? stale.at(-1) : undefined;
    return (stale.find(({ topic }) => topic === name) ?? unnamed)?.savedAt ?? takenAt;
  }

  async #step(): Promise<void> {
    const { meta, clock, node, everyMs, signal, logger } = this.#options;
    const { revision } = this.#stored;
    this.#stored = await readSchedule(meta);
    if (this.#stored.revision !== revision) {
      this.#series = undefined;
      this.#failures = 0;
      const ageMs = Math.abs(clock.wall() - (this.row?.newest?.takenAt ?? 0));
      this.#dueAt = clock.monotonic() + everyMs - ageMs;
    }
    // after an upgrade or a change of the settings, it must not wait for the next snapshot
    if (!this.#hasKeep && this.row?.newest && (await readKeep(meta))?.keepMs !== this.#keepMs) await this.#recordKeep();
    this.#hasKeep = true;
    if (clock.monotonic() < this.#dueAt) return;
    const owner = this.row?.node ?? node;
    if (owner !== node && (await this.#options.isWorking(owner).catch(() => false))) return;
    if (this.row === undefined) await this.#record({ isNew: this.#startedEmpty && !(await readOrigin(meta)) });
    else if (this.#series === undefined) await this.#record({});
    this.#dueAt = clock.monotonic() + everyMs;
    try {
      await this.#recordKeep();
      await this.#options.withStore((store) => this.#takeNext(new SnapshotFolder(store, this.#options.cluster)));
    } catch (error) {
      if (signal.aborted) return;
      this.#dueAt = clock.monotonic() + Math.min(everyMs / 4, 1000 * 2 ** this.#failures++);
      if (this.#failures === 1) logger.warn({ err: error }, 'a scheduled snapshot was not taken');
      await this.#record({ error: error instanceof RobustError ? messageWithHint(error) : errorMessage(error) });
      if (this.#failures > 1)
        await this.#makeRoom(isStorageError(error, 'DISK_FULL') && this.#failures % ABANDON_AFTER === 0);
    } finally {
      this.#folder = undefined;
    }
  }

  get #keepMs(): number {
    const { keepMs, everyMs, keepsDeleted = true } = this.#options;
    return keepsDeleted ? Math.max(keepMs, 2 * everyMs) : 0;
  }

  /** Precedes each snapshot, so that the stores keep what it leaves to them. */
  async #recordKeep(): Promise<void> {
    const { meta, clock, logger, keepsDeleted = true, copiesArchives } = this.#options;
    const keepMs = this.#keepMs;
    const topics = keepsDeleted && !copiesArchives ? leftOutTopics(this.#options) : new Map();
    if (topics.size > 0 && !(await readKeep(meta))?.keepMs) logger.warn({ keepMs }, NOW_KEPT);
    const times = { triedAt: Math.floor(clock.wall()), newestAt: this.row?.newest?.takenAt ?? 0 };
    await recordBackedUp(this.#options, { keepMs, ...times }, topics);
  }

  /** A full store may be full of the unfinished snapshot, so that is given up. */
  async #makeRoom(isFull: boolean): Promise<void> {
    const series = this.#series;
    if (isFull) this.#series = undefined;
    await this.#options.withStore(async (store) => {
      if (series !== undefined && (await this.#mayWrite(store)))
        await series.prune(new SnapshotFolder(store, this.#options.cluster), isFull);
    });
  }

  /** False if another cluster has replaced this one. It now prunes this folder, and `--latest` must mean it. */
  async #mayWrite(store: BlobStore): Promise<boolean> {
    const found = await this.#neighbors.survey(store, this.row, this.#failures > 0);
    if (!isDeepStrictEqual({ ...this.row, ...found }, this.row)) await this.#record({ ...found });
    const { conflict, successor } = this.row ?? {};
    if (conflict !== undefined && conflict !== this.#loggedConflict) this.#options.logger.warn({}, conflict);
    this.#loggedConflict = conflict;
    if (successor === undefined) return true;
    this.#series = undefined;
    this.#failures = 0;
    if (this.row?.error !== undefined) await this.#record({ error: undefined });
    return false;
  }

  async #takeNext(folder: SnapshotFolder): Promise<void> {
    this.#folder = folder;
    if (!(await this.#mayWrite(folder.store))) return;
    this.#series ??= await this.#resume(folder);
    const series = this.#series;
    const fields = await clusterFields({ ...this.#options, ...(await this.#options.engines()) });
    const taken = await series.take(fields, this.row?.conflict !== undefined);
    const { name, takenAt, bytes, newBytes } = taken.manifest;
    const stale = { staleShards: taken.stale.length, stale: taken.stale.slice(0, MAX_NAMED) };
    const { damaged } = series.inventory;
    const hasDamage = (): boolean => [...damaged].some((file) => taken.files.has(file));
    const hasFiles = usesTableDirectory(await readTableRows(this.#options.meta));
    const omits = hasFiles ? 'tables.dir, which may be on one of those disks' : undefined;
    const newest = { name, takenAt, bytes, newBytes, omits, ...stale, isDamaged: hasDamage() };
    if (!(await this.#mayWrite(folder.store))) return;
    const names = await this.#publish(folder, series, taken);
    await this.#record({ newest, ...(this.#failures > 0 && { error: undefined }) });
    series.previous = taken.manifest;
    this.#failures = 0;
    if (!(await this.#mayWrite(folder.store))) return;
    const error = await series.maintain(folder, taken, names).then(
      () => undefined,
      (cause: unknown) => `old snapshots cannot be verified: ${errorMessage(cause)}`,
    );
    const { damagedFiles, refusal } = series.inventory;
    const unpruned =
      refusal ?? (error ? undefined : await this.#pruneReplaced(folder.store, taken).catch(errorMessage));
    if (this.#options.signal.aborted) return;
    if (hasDamage() && !newest.isDamaged) this.#dueAt = 0;
    if (unpruned !== undefined && this.row?.unpruned === undefined)
      this.#options.logger.warn({ why: unpruned }, 'expired snapshots cannot be deleted');
    if (
      error !== this.row?.error ||
      unpruned !== this.row?.unpruned ||
      damagedFiles + (this.row?.damagedFiles ?? 0) > 0
    )
      await this.#record({
        newest: { ...newest, isDamaged: hasDamage() },
        error,
        unpruned,
        damagedFiles,
        damaged: [...damaged].slice(0, MAX_NAMED),
      });
  }

  /** Builds only on the snapshot that Meta names: a newer one may come from another copy of this cluster. */
  async #resume(folder: SnapshotFolder): Promise<Series> {
    const series = new Series(this.#options, () => this.#folder ?? folder);
    const { newest, damaged = [] } = this.row ?? {};
    for (const file of damaged) series.inventory.damaged.add(file);
    // listed first, so that a store that is down is not taken for a damaged snapshot
    const names = await folder.names();
    try {
      if (newest !== undefined && !newest.isDamaged) await series.continueFrom(folder, newest.name);
    } catch (error) {
      const isDeleted = error instanceof RobustError && error.code === 'SNAPSHOT_UNKNOWN';
      if (!isDeleted && !isDamage(error) && !isUnreadable(error)) throw error;
      await this.#record({ newest: undefined });
    }
    // the next sequence number must also exceed those of a history that Meta has gone back from
    if (names.some((name) => SCHEDULED_NAME.test(name) && name > (series.previous?.name ?? '')))
      await series.inventory.update(folder, new Set(names));
    return series;
  }

  /**
   * `snapshot delete` lists after it has deleted, and this after it has written, so one of them sees the other.
   * @returns the folder of the manifests, if it was listed
   */
  async #publish(folder: SnapshotFolder, series: Series, { manifest, files }: Taken): Promise<Set<string> | undefined> {
    const { signal } = this.#options;
    const { inventory, previous } = series;
    const pathOf = ({ name }: SnapshotManifest): string => folder.path('manifests', name);
    const isWhole = !(await inventory.findMissing(folder, files.keys()));
    signal.throwIfAborted();
    if (isWhole) await folder.putManifest(manifest);
    const names = (await inventory.list(folder))?.add(manifest.name);
    const isDeleted = previous && !(names?.has(previous.name) ?? (await folder.store.get(pathOf(previous), 1)));
    const isDamaged = async (listed: ReadonlySet<string>): Promise<boolean> =>
      inventory.readMarks(listed).some((file) => files.has(file)) ||
      (await inventory.verifyHidden(folder, listed, files.keys(), signal));
    if (isWhole && !isDeleted && !(names && (await isDamaged(names)))) return names;
    if (isDeleted) this.#series = undefined;
    // if it stays, the next attempt supersedes it
    if (isWhole) await folder.store.delete(pathOf(manifest)).catch(() => {});
    if (!isDeleted)
      throw snapshotDisturbedError('a stored file is missing or damaged, so the next attempt copies its data again');
    await this.#record({ newest: undefined });
    throw snapshotDisturbedError(`snapshot ${previous.name} was deleted, so the next one copies everything`);
  }

  /** Nobody else would delete the scheduled snapshots of the clusters that this one has taken over from. */
  async #pruneReplaced(store: BlobStore, { manifest, level }: Taken): Promise<undefined> {
    const { clock, keepMs } = this.#options;
    if (level < DAILY_LEVEL || manifest.scheduled === 1 || manifest.staleShards !== undefined) return;
    for (const cluster of manifest.origin?.replaces ?? [])
      for (const folder of await foldersIn(store, cluster)) {
        const files = await store.list(folder.path('manifests'));
        if (files.some((file) => readPin(file, clock.wall())?.isExpired === false)) continue;
        const listed = await allSnapshotsIn([folder]);
        for (const { manifest: old } of listed) if (isStorageError(old, 'STORE_DENIED')) throw old;
        const expired = listed.flatMap(({ name, manifest: old }) =>
          ('scheduled' in old || (isDamage(old) && SCHEDULED_NAME.test(name))) &&
          timeOfName(name) < deletionTime(clock) - keepMs
            ? name
            : [],
        );
        if (expired.length > 0) await pruneSnapshots(folder, expired, this.#options);
      }
  }

  async #record(change: Partial<ScheduleRow>): Promise<void> {
    const row = { ...this.row, ...change, node: this.#options.node };
    const stored = await putSchedule(this.#options, row, this.#stored.revision);
    if (stored === undefined) throw snapshotDisturbedError('another node has taken the schedule over');
    this.#stored = stored;
  }
}
