/**
 * Knows which scheduled snapshots need each file, so that pruning reads nothing. Each snapshot builds on the previous
 * one, so a file is needed by all of them between its first and its last use.
 */
import { Pace } from '../../async/pace.ts';
import type { Clock, Random } from '../../world.ts';
import { isDamage, markedFiles } from '../damage-marks.ts';
import type { SnapshotFolder } from '../folder.ts';
import { PACK_NAME, SCHEDULED_NAME, type SnapshotManifest, timeOfName } from '../format.ts';
import { forEachConcurrently } from '../jobs.ts';
import { DAY_MS } from './merge.ts';
import { type CheckStore, isIntact, isOrphan } from './packs.ts';
import { readPin } from './pins.ts';

const HOUR_MS = 3_600_000;
const READ_CONCURRENCY = 4;
const DELETE_CONCURRENCY = 16;
/** Per snapshot, so that the next one is not late. */
const MAX_DELETES = 2000;
const MAX_VERIFIED = 8;

/** The times of the first and last snapshots that need a file. */
interface Use {
  first: number;
  last: number;
}

export class Inventory {
  /** The files that are missing or do not match their checksums. */
  readonly damaged: Set<string> = new Set();
  /** The highest sequence number in the store. */
  sequence = 0;
  readonly #world: { readonly clock: Clock; readonly random: Random };
  /** Their times, by name. Undefined for one that is only named like a scheduled one. */
  readonly #snapshots = new Map<string, number | undefined>();
  readonly #files = new Map<string, Use>();
  /** By snapshot with a damaged manifest or list: the files that it may need, which are all that existed by then. */
  readonly #held = new Map<string, ReadonlySet<string>>();
  readonly #damagedManifests = new Set<string>();
  #marked = new Set<string>();
  #toVerify: string[] = [];
  #pinned: readonly string[] = [];

  constructor(world: { readonly clock: Clock; readonly random: Random }) {
    this.#world = world;
  }

  get damagedFiles(): number {
    return this.damaged.size + this.#damagedManifests.size;
  }

  add({ name, takenAt, scheduled = 0 }: SnapshotManifest, files: Iterable<string>): void {
    this.#snapshots.set(name, takenAt);
    this.sequence = Math.max(this.sequence, scheduled);
    for (const file of files) {
      const use = this.#files.get(file) ?? { first: takenAt, last: takenAt };
      use.first = Math.min(use.first, takenAt);
      use.last = Math.max(use.last, takenAt);
      this.#files.set(file, use);
    }
  }

  /**
   * Reads the snapshots that other processes have taken.
   * @param names all files in the folder of the manifests
   * @throws FORMAT_TOO_NEW, since their files must be kept
   */
  async update(folder: SnapshotFolder, names: ReadonlySet<string>): Promise<void> {
    for (const name of this.#snapshots.keys()) if (!names.has(name)) this.#snapshots.delete(name);
    const byPage = new Map<string, string[]>();
    const pinned: string[] = [];
    let packs: Set<string> | undefined;
    for (const name of names) {
      const pin = readPin(name, this.#world.clock.wall());
      if (pin?.isExpired) await folder.store.delete(folder.path('manifests', name));
      else if (pin !== undefined) pinned.push(pin.snapshot);
      if (this.#snapshots.has(name) || !SCHEDULED_NAME.test(name)) continue;
      let manifest: SnapshotManifest | undefined;
      const files: string[][] = [];
      try {
        manifest = await folder.manifest(name);
        for await (const some of folder.files(manifest, byPage)) files.push(some);
      } catch (error) {
        if (!isDamage(error)) throw error;
        if (manifest === undefined) this.#damagedManifests.add(name);
        packs ??= new Set((await folder.store.list(folder.path('packs'))).filter((file) => PACK_NAME.test(file)));
        if (manifest === undefined || manifest.scheduled !== undefined) this.#held.set(name, packs);
      }
      if (manifest === undefined) this.#snapshots.set(name, timeOfName(name) || undefined);
      else if (manifest.scheduled === undefined) this.#snapshots.set(name, undefined);
      else this.add(manifest, files.flat());
    }
    this.#pinned = pinned;
  }

  /**
   * Takes note of the damage that other commands have found.
   * @param names all files in the folder of the manifests
   * @returns the files whose damage was not known yet
   */
  readMarks(names: ReadonlySet<string>): string[] {
    const marked = markedFiles(names).filter((file) => PACK_NAME.test(file));
    const added = marked.filter((file) => !this.#marked.has(file) && !this.damaged.has(file));
    this.#marked = new Set(marked);
    for (const file of added) this.damaged.add(file);
    return added;
  }

  /**
   * Reads all manifests and these files if damage has hidden some from another reader.
   * @returns whether it found damage that was not known yet
   */
  async verifyHidden(
    folder: SnapshotFolder,
    names: ReadonlySet<string>,
    files: Iterable<string>,
    signal: AbortSignal,
  ): Promise<boolean> {
    if (!markedFiles(names).includes('packs')) return false;
    for (const name of this.#snapshots.keys()) if (names.has(name)) await this.#verifyManifest(folder, name);
    const unverified = [...files].filter((file) => !this.damaged.has(file));
    await forEachConcurrently(unverified, READ_CONCURRENCY, { ...this.#world, signal }, async (file) => {
      await this.#verifyFile(folder, file, async () => void (await folder.names()));
    });
    if (!folder.marks.hasFailed) await folder.marks.remove('packs').catch(() => {});
    return unverified.some((file) => this.damaged.has(file));
  }

  /** Finds the files that are missing, and those that interrupted snapshots have left. */
  async compareWithListing(folder: SnapshotFolder, takenAt: number): Promise<void> {
    const listed = new Set(await folder.store.list(folder.path('packs')));
    for (const file of this.#files.keys()) if (!listed.delete(file)) this.damaged.add(file);
    this.addOrphans([...listed].filter((file) => isOrphan(file, takenAt)));
  }

  /** The next prune deletes those that no snapshot needs. */
  addOrphans(files: readonly string[]): void {
    for (const file of files) if (!this.#files.has(file)) this.#files.set(file, { first: 0, last: 0 });
  }

  async prune(
    folder: SnapshotFolder,
    newest: SnapshotManifest | undefined,
    now: number,
    keepMs: number,
  ): Promise<void> {
    const times = [...this.#snapshots.values()].filter((time) => time !== undefined);
    // an older snapshot may be the last good one
    const kept =
      newest !== undefined && this.#isRestorable(newest) ? [newest.takenAt, ...timesToKeep(times, now, keepMs)] : times;
    // a damaged snapshot must not be the only one of its hour or day
    const damage = [...this.damaged].flatMap((file) => this.#files.get(file) ?? []);
    const intact = [...this.#snapshots]
      .flatMap(([name, time]) => (this.#held.has(name) || this.#damagedManifests.has(name) ? [] : (time ?? [])))
      .filter((time) => !damage.some(({ first, last }) => first <= time && time <= last));
    if (intact.length < times.length) kept.push(...timesToKeep(intact, now, keepMs));
    kept.push(...this.#pinned.flatMap((name) => this.#snapshots.get(name) ?? []));
    const remove = (kind: 'manifests' | 'packs', names: string[], known: Map<string, unknown>): Promise<unknown> => {
      const one = async (name: string): Promise<void> => {
        await folder.store.delete(folder.path(kind, name));
        known.delete(name);
      };
      return new Pace(this.#world.clock).map(names, one, DELETE_CONCURRENCY);
    };
    const isKept = new Set(kept);
    const expired = [...this.#snapshots].flatMap(([name, time]) =>
      time === undefined || isKept.has(time) ? [] : name,
    );
    await remove('manifests', expired, this.#snapshots);
    for (const name of this.#held.keys()) if (!this.#snapshots.has(name)) this.#held.delete(name);
    for (const name of this.#damagedManifests) if (!this.#snapshots.has(name)) this.#damagedManifests.delete(name);
    const held = [...this.#held.values()];
    const unused: string[] = [];
    for (const [file, { first, last }] of this.#files)
      if (!kept.some((time) => first <= time && time <= last) && !held.some((files) => files.has(file)))
        unused.push(file);
    await remove('packs', unused.slice(0, MAX_DELETES), this.#files);
    for (const file of this.damaged) if (!this.#files.has(file)) this.damaged.delete(file);
    for (const file of this.#marked) {
      if (this.damaged.has(file)) continue;
      await folder.marks.remove(file);
      this.#marked.delete(file);
    }
  }

  /** Reads this share of the files, and at least one. Each has its turn, in an order that differs after a restart. */
  async verify(folder: SnapshotFolder, share: number, checkStore: CheckStore): Promise<void> {
    // a read may have failed only once
    const [suspect] = this.damaged;
    if (suspect !== undefined) await this.#verifyFile(folder, suspect, checkStore);
    const [manifest] = this.#damagedManifests;
    if (manifest !== undefined && this.#snapshots.has(manifest)) await this.#verifyManifest(folder, manifest);
    for (let left = Math.min(Math.ceil(share * this.#files.size), MAX_VERIFIED); left > 0; ) {
      if (this.#toVerify.length === 0) {
        const all = [...this.#files.keys()];
        this.#toVerify = [...all.splice(Math.floor(this.#world.random.next() * all.length)), ...all];
      }
      const file = this.#toVerify.pop() ?? '';
      if (!this.#files.has(file)) continue;
      left--;
      await this.#verifyFile(folder, file, checkStore);
    }
  }

  #isRestorable({ name, takenAt }: SnapshotManifest): boolean {
    return (
      this.#snapshots.has(name) &&
      !this.#held.has(name) &&
      !this.#damagedManifests.has(name) &&
      ![...this.damaged].some((file) => this.#files.get(file)?.last === takenAt)
    );
  }

  async #verifyManifest(folder: SnapshotFolder, name: string): Promise<void> {
    try {
      await folder.peekManifest(name);
      this.#damagedManifests.delete(name);
    } catch (error) {
      // other errors say nothing about this file, and must not prevent the next snapshot
      if (isDamage(error)) this.#damagedManifests.add(name);
    }
  }

  async #verifyFile(folder: SnapshotFolder, file: string, checkStore: CheckStore): Promise<void> {
    const isGood = await isIntact(folder, file).catch(checkStore);
    this.damaged.delete(file);
    if (isGood) return;
    this.damaged.add(file);
    if (!this.#marked.has(file)) await folder.marks.add(file);
  }
}

/** All of the last hour, the first of each hour for a day, and the first of each day. */
export function timesToKeep(times: readonly number[], now: number, keepMs: number): number[] {
  const sorted = times.toSorted((a, b) => a - b);
  return sorted.filter((time, at) => {
    const age = now - time;
    const period = age <= DAY_MS ? HOUR_MS : DAY_MS;
    const isFirst = Math.floor(time / period) !== Math.floor((sorted[at - 1] ?? -Infinity) / period);
    return age <= keepMs && (age <= HOUR_MS || isFirst);
  });
}
