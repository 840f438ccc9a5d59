import { RobustError } from '@robustmq/core';
import { manifestToRestore, openArchive } from '@robustmq/core/internal/archive';
import type { Config } from '@robustmq/core/internal/config';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { type ArchiveTier, CLOCK_SKEW_MS, type SnapshotManifest } from '@robustmq/core/internal/snapshot';
import type { Call } from '../../../cli/command.ts';
import { SYSTEM_DEPENDENCIES } from '../../../cli/system-dependencies.ts';
import { manifestOf } from '../../../node/own-folder.ts';
import { refuseRunningOwner } from '../../archive/cli/archive-restore.ts';
import { archiveIn, hasManifests } from '../../archive/cli/archive-store.ts';
import type { SavedEngines } from '../../engines/rows.ts';

export interface OpenArchives {
  readonly tiers: readonly ArchiveTier[];
  /** By instance: why nobody can tell what its store has. */
  readonly unread: Readonly<Record<string, string>>;
}

const STILL_RUNNING = 'Stop it first, or run a drill: leave out --old-cluster-is-gone';

/**
 * Opens the stores that the snapshot's cluster used.
 * @param needed the instances that are known to have had records
 * @param named the instances in the settings of its topics
 * @throws INSTANCE_CHANGED if a takeover finds that cluster running
 */
export async function openArchives(
  { io, flags }: Call,
  config: Config,
  { archives, addedEngines, takenAt, cluster: clusterId }: SnapshotManifest,
  {
    needed,
    named,
    readers,
  }: Record<'needed' | 'named', ReadonlySet<string>> & { readonly readers: AsyncDisposableStack },
): Promise<OpenArchives> {
  // the manifest's decoder has checked the shape
  const added = (addedEngines as SavedEngines | undefined)?.instances ?? [];
  const tiers: ArchiveTier[] = [];
  const unread: Record<string, string> = {};
  // if the snapshot does not name its archives, any configured one may be among them
  const instances = new Set(
    archives ? Object.keys(archives) : config.engines.filter(hasManifests).map(({ name }) => name),
  );
  // an off-site copy of the snapshots' own store has another name, and that store had no topics
  const [renamed, ...others] = [...instances].filter((name) => !config.engines.some((one) => one.name === name));
  const own = config.snapshots?.engine;
  if (renamed && others.length === 0 && own && !instances.has(own) && !named.has(renamed) && !needed.has(renamed))
    instances.delete(renamed);
  const open = async (instance: string): Promise<void> => {
    try {
      const engine = archiveIn(config, instance);
      const cluster = archives?.[instance];
      const context = { ...SYSTEM_DEPENDENCIES, config: engine.config, signal: io.signal, ...(cluster && { cluster }) };
      const reader = readers.adopt(await openArchive(engine.definition, instance, context), (opened) => opened.close());
      // this check writes to the store's lease
      if (flags.has('old-cluster-is-gone') && !flags.has('dry-run'))
        await refuseRunningOwner({ instance, reader }, STILL_RUNNING);
      // an empty store is taken over too, so that the old cluster cannot return and add snapshots
      const empty = { number: 0, pages: 0, writtenAt: 0, cluster: clusterId, instance, topics: [] };
      const read = cluster === undefined || needed.has(instance) ? manifestToRestore : manifestOf;
      const manifest: ArchiveTier['manifest'] = (await read(reader, instance)) ?? empty;
      if (cluster === undefined && manifest.cluster !== clusterId)
        unread[instance] = 'it has the archive of another cluster';
      else tiers.push({ instance, reader, manifest });
      // a manifest without topics is not updated, so it may name an instance that was removed before the cut
      if (archives && manifest.topics.length === 0 && manifest.writtenAt < takenAt - CLOCK_SKEW_MS) return;
      for (const other of manifest.otherArchives ?? []) instances.add(other);
    } catch (error) {
      if (!(error instanceof RobustError) || error.code === 'INSTANCE_CHANGED') throw error;
      if (error.code !== 'ARCHIVE_EMPTY' || needed.has(instance)) unread[instance] = errorMessage(error);
      const entry = error.code === 'ENGINE_UNKNOWN' && added.find(({ name }) => name === instance);
      if (entry)
        unread[instance] =
          `it was added with \`engines add\`. Define engines.${instance} in the configuration, with the settings of the template ${entry.template} and ${JSON.stringify({ use: entry.use, ...entry.settings })}`;
    }
  };
  // all at once, because each waits for a running owner. Manifests may name instances that were added after the cut
  for (let done = 0; done < instances.size;) {
    const results = await Promise.allSettled([...instances].slice(done).map(open));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    done += results.length;
  }
  return { tiers: tiers.sort((a, b) => (a.instance < b.instance ? -1 : 1)), unread };
}
