/**
 * Watches the other clusters in the store. A *successor* has taken over from this cluster. A *predecessor* has taken no
 * snapshot since this cluster started empty, so it may be this one before its disks were lost.
 */
import type { BlobStore } from '../../engine.ts';
import type { Clock } from '../../runtime/world.ts';
import { foldersIn, isRefused, lastSnapshot, topicNames } from '../catalog.ts';
import type { SnapshotFolder } from '../folder.ts';
import type { SnapshotManifest } from '../format.ts';
import { DAY_MS } from './merge.ts';
import type { Neighborhood, Predecessor, ScheduleRow } from './row.ts';

const RECENT_MS = 7 * DAY_MS;
const MAX_PREDECESSORS = 8;
/** Surveys are this many snapshots apart, but no further than this time. */
const SURVEY_ROUNDS = 10;
const SURVEY_MS = 600_000;

interface NeighborsOptions {
  readonly clock: Clock;
  readonly cluster: string;
  readonly everyMs: number;
}

export class Neighbors {
  readonly #options: NeighborsOptions;
  /** The clusters that are not successors. A cluster's origin never changes. */
  readonly #unrelated = new Set<string>();
  /** In monotonic ms. */
  #askedAt = Number.NEGATIVE_INFINITY;
  #dueAt = 0;

  constructor(options: NeighborsOptions) {
    this.#options = options;
  }

  /**
   * @param wasCutOff a node that has failed or stalled may have been given up, so it looks at once
   * @returns undefined if no survey is due, or the store may not be listed
   */
  async survey(store: BlobStore, row: ScheduleRow | undefined, wasCutOff: boolean): Promise<Neighborhood | undefined> {
    const { clock, cluster, everyMs } = this.#options;
    const now = clock.monotonic();
    if (wasCutOff || now - this.#askedAt > 1.5 * everyMs) this.#dueAt = now;
    this.#askedAt = now;
    if (now < this.#dueAt) return undefined;
    const { isNew = false, predecessors: known = [] } = row ?? {};
    const folders = await foldersIn(store).catch(skipIfRefused);
    /** By replaced cluster. */
    const successors = new Map<string, string>();
    const found: Predecessor[] = [];
    for (const folder of folders ?? []) {
      const other = folder.cluster;
      const before = known.find((one) => one.cluster === other);
      if (other === cluster || (this.#unrelated.has(other) && !isNew && !before)) continue;
      const manifest = await lastSnapshot(folder).catch(skipIfRefused);
      if (manifest === undefined) {
        // what was known stays so, unless the snapshots are gone
        if ((await folder.names().catch(skipIfRefused))?.length === 0) continue;
        if (before !== undefined) found.push(before);
        if (other === row?.successor) successors.set(cluster, other);
        continue;
      }
      const { takenAt, origin } = manifest;
      for (const old of origin?.replaces ?? []) successors.set(old, other);
      if (!origin?.replaces.includes(cluster)) this.#unrelated.add(other);
      if (isNew ? await mayBeProduction(folder, manifest) : before?.takenAt === takenAt)
        found.push({ cluster: other, takenAt });
    }
    // a snapshot from a clock that was far ahead must not warn until that time
    const ageOf = ({ takenAt }: Predecessor): number => Math.abs(clock.wall() - takenAt);
    const successor = successors.get(cluster);
    const predecessors = found
      .filter((one) => !successors.has(one.cluster) && ageOf(one) < RECENT_MS)
      .sort((a, b) => b.takenAt - a.takenAt)
      .slice(0, MAX_PREDECESSORS);
    // a running neighbor soon proves itself
    const isPending = predecessors.some((one) => ageOf(one) < SURVEY_MS);
    this.#dueAt = now + (isPending ? everyMs / 2 : Math.min(SURVEY_ROUNDS * everyMs, SURVEY_MS));
    return folders && { isNew: false, successor, predecessors, conflict: conflictText(successor, predecessors) };
  }
}

/** Another team's folder may be closed to these credentials. */
function skipIfRefused(error: unknown): undefined {
  if (!isRefused(error)) throw error;
}

async function mayBeProduction(folder: SnapshotFolder, manifest: SnapshotManifest): Promise<boolean> {
  return !manifest.origin?.isDrill && (await topicNames(folder, manifest))?.length !== 0;
}

function conflictText(successor: string | undefined, [newest, ...others]: readonly Predecessor[]): string | undefined {
  if (successor !== undefined)
    return `cluster ${successor} has replaced this one, which no longer takes or prunes snapshots. Stop this cluster. To keep it instead, stop the other one, delete its folder in the snapshot store, and rename that store's engine instance before this cluster restarts`;
  if (newest === undefined) return undefined;
  const more = others.length > 0 ? ` (so has ${others.map(({ cluster }) => cluster).join(', ')})` : '';
  return `this cluster started empty, and cluster ${newest.cluster} has been silent in the same store since its snapshot of ${new Date(newest.takenAt).toISOString()}${more}. If that was this cluster before it lost its data, stop it and run \`robust-server snapshot restore --latest --old-cluster-is-gone --cluster ${newest.cluster}\` with an empty data directory`;
}
