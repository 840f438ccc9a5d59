import { type ArchiveReader, isStorageError, RobustError, StorageError } from '@robustmq/core';
import {
  type ArchiveManifest,
  manifestToRestore,
  missingRanges,
  openArchive,
  readManifest,
} from '@robustmq/core/internal/archive';
import type { Config, ConfiguredEngine } from '@robustmq/core/internal/config';
import { archiveTiers, instancesOf } from '@robustmq/core/internal/settings';
import { segmentIdPrefix } from '@robustmq/core/internal/shard';
import { type Call, CONFIG_FLAGS, type Command, type Flag, JSON_FLAG } from '../../../cli/command.ts';
import { configure } from '../../../cli/configure.ts';
import { keepAlive } from '../../../cli/keep-alive.ts';
import { integerFlag, usage } from '../../../cli/parse.ts';
import { SYSTEM_DEPENDENCIES } from '../../../cli/system-dependencies.ts';
import { type Folder, findOwnFolder } from '../../../node/own-folder.ts';
import { additionsText, type LateAppends, missingText } from './restore-text.ts';

/** Flags of the commands that read an archive's store directly, without a running node. */
export const STORE_FLAGS: Readonly<Record<string, Flag>> = {
  ...CONFIG_FLAGS,
  engine: { value: 'INSTANCE', help: 'The engine instance that holds the archive (default: the only candidate)' },
  cluster: { value: 'ID', help: 'The cluster that owns the archive, if the store holds several' },
  manifest: { value: 'N', help: 'Use an older manifest instead of the latest; data deleted since then cannot be read' },
  'skip-tier': { value: 'INSTANCE', repeatable: true, help: "Leave out this instance's store, and the records in it" },
  'tier-cluster': { value: 'INSTANCE=ID', repeatable: true, help: 'Like --cluster, for another tier' },
  json: JSON_FLAG,
};

export interface Store {
  readonly config: Config;
  readonly instance: string;
  readonly reader: ArchiveReader;
  readonly manifest: ArchiveManifest;
}

/** The store that the flags select, followed by the other tiers of its topics. */
export type Stores = readonly [Store, ...Store[]];

/** Opens the archive selected by the flags for the duration of `run`. */
export async function withReader<T>(call: Call, run: (opened: Omit<Store, 'manifest'>) => Promise<T>): Promise<T> {
  const config = await configure(call);
  const engine = archiveIn(config, call.flags.get('engine'));
  return keepAlive(async () => {
    const reader = await openReader(call, engine, call.flags.get('cluster'));
    try {
      return await run({ config, instance: engine.name, reader });
    } finally {
      await reader.close();
    }
  });
}

/**
 * Like {@link withReader}, and also reads the selected manifest, by default the latest, and opens the other stores of
 * its topics. With the scope `cluster`, or if they lack the topic in the operand, it opens all stores of the cluster.
 */
export async function withStores<T>(
  call: Call,
  command: Command,
  run: (stores: Stores, withoutManifest: readonly string[]) => Promise<T>,
  scope: 'topics' | 'cluster' = 'topics',
): Promise<T> {
  const [topic] = call.operands;
  const number = integerFlag(call, command, 'manifest');
  const clusters = tierClusters(call, command);
  return withReader(call, async (opened) => {
    const { reader, instance } = opened;
    const manifest = await (number === undefined ? manifestToRestore(reader, instance) : readManifest(reader, number));
    const stores: [Store, ...Store[]] = [{ ...opened, manifest }];
    const seen = new Set([stores[0].manifest.instance, opened.instance, ...call.flags.all('skip-tier')]);
    const withoutManifest: string[] = [];
    const follow = async (namedBy: (store: Store) => readonly string[]): Promise<void> => {
      // the loop also visits the stores that it adds, whose topics may have further tiers
      for (const store of stores) {
        const tiers = tiersNamedIn(store.manifest);
        for (const instance of [...tiers, ...namedBy(store)]) {
          if (seen.has(instance)) continue;
          try {
            stores.push(await openTier(call, store, instance, clusters.get(instance)));
          } catch (error) {
            // an engine has no manifest until shortly after its first append
            if (tiers.includes(instance) || !(error instanceof RobustError && error.code === 'ARCHIVE_EMPTY'))
              throw error;
            withoutManifest.push(instance);
          }
          seen.add(instance);
        }
      }
    };
    try {
      await follow((store) => storesInSettings(store, topic));
      const hasTopic = stores.some(({ manifest }) => manifest.topics.some(({ name }) => name === topic));
      if (scope === 'cluster' && number === undefined)
        for (const { name } of opened.config.engines.filter(hasManifests)) {
          const store = seen.has(name) ? undefined : await openIfNew(call, stores[0], name, clusters.get(name));
          if (store === undefined) continue;
          stores.push(store);
          seen.add(name);
        }
      if (scope === 'cluster' || (topic !== undefined && !hasTopic))
        await follow((store) => [...storesInSettings(store, topic), ...(store.manifest.otherArchives ?? [])]);
      return await run(stores, withoutManifest);
    } finally {
      await Promise.all(stores.slice(1).map(({ reader }) => reader.close()));
    }
  });
}

export async function lateAppends(
  call: Call,
  stores: Stores,
  withoutManifest: readonly string[],
): Promise<LateAppends[]> {
  const found: LateAppends[] = [];
  const known = new Set(stores.flatMap(({ manifest }) => manifest.topics.map(({ id }) => segmentIdPrefix(id))));
  const isTopicKnown = (segment: string): boolean => known.has(segment.slice(0, segment.indexOf('-') + 1));
  const count = async (instance: string, reader: ArchiveReader, manifest: number): Promise<void> => {
    const bytes = (await reader.appendedAfter?.(manifest, isTopicKnown)) ?? 0;
    if (bytes > 0) found.push({ instance, bytes });
  };
  for (const { instance, reader, manifest } of stores) await count(instance, reader, manifest.number);
  for (const instance of withoutManifest) {
    const cluster = call.flags.all('tier-cluster').find((text) => text.startsWith(`${instance}=`));
    const reader = await openReader(call, archiveIn(stores[0].config, instance), cluster?.slice(instance.length + 1));
    await count(instance, reader, 0).finally(() => reader.close());
  }
  return found;
}

/** Lists what a restore would lack of all topics, or of the one in the operand, on standard error. */
export function warnOfMissing({ io, operands: [name] }: Call, stores: Stores): void {
  // a restore finds the open segments of these stores
  const labeled = stores.filter(({ manifest, reader }) => manifest.asOf && reader.appendedSegments);
  const ranges = missingRanges(stores)
    .filter(({ topic }) => name === undefined || topic === name)
    .filter(({ unsealedIn }) => !labeled.some(({ instance }) => instance === unsealedIn));
  if (ranges.length > 0) io.error(`${missingText(ranges)}A restore from these manifests would need --accept-loss.\n`);
}

export function headline({ manifest, reader }: Store): string {
  const { number, writtenAt, instance, additions } = manifest;
  return `Manifest ${number} of cluster ${reader.cluster} (its instance ${instance}), written at ${new Date(writtenAt).toISOString()}${additionsText(additions)}`;
}

/** One line of JSON: the result for the selected store, with those for the other tiers in `otherTiers`. */
export function tiersJson([selected, ...otherTiers]: readonly object[]): string {
  return `${JSON.stringify({ ...selected, ...(otherTiers.length > 0 && { otherTiers }) })}\n`;
}

export function archiveIn({ engines }: Config, name: string | undefined): ConfiguredEngine {
  const candidates = engines.filter(hasManifests);
  const [only] = candidates;
  if (name === undefined && only !== undefined && candidates.length === 1) return only;
  const found = engines.find((engine) => engine.name === name);
  if (found !== undefined) return found;
  const names = candidates.map((engine) => engine.name).join(', ');
  throw new StorageError(
    'ENGINE_UNKNOWN',
    name === undefined
      ? 'cannot determine which engine instance holds the archive'
      : `no engine instance is named ${name}`,
    {
      hint:
        names === ''
          ? 'No configured instance can be read without a node: specify the configuration with -c'
          : `Choose one with --engine: ${names}`,
    },
  );
}

export function hasManifests({ definition }: ConfiguredEngine): boolean {
  return definition.openArchive !== undefined;
}

function openReader({ io }: Call, engine: ConfiguredEngine, cluster: string | undefined): Promise<ArchiveReader> {
  return openArchive(engine.definition, engine.name, {
    config: engine.config,
    ...SYSTEM_DEPENDENCIES,
    signal: io.signal,
    ...(cluster === undefined ? {} : { cluster }),
  });
}

/** The values of `--tier-cluster`, by instance. @throws USAGE */
function tierClusters({ flags }: Call, command: Command): Map<string, string> {
  return new Map(
    flags.all('tier-cluster').map((text) => {
      const [, instance, cluster] = /^([^=]+)=(.+)$/.exec(text) ?? [];
      if (instance !== undefined && cluster !== undefined) return [instance, cluster];
      throw usage(command, `--tier-cluster can't be ${JSON.stringify(text)}`, 'Use INSTANCE=ID');
    }),
  );
}

/** The instances of the topics that have more than one tier, and the other archives that hold their segments. */
function tiersNamedIn({ topics }: ArchiveManifest): string[] {
  const lists = topics.map(({ settings }) => archiveTiers(settings)).filter((tiers) => tiers.length > 1);
  const others = topics.flatMap(({ otherInstances = [] }) => otherInstances);
  return [...new Set([...lists.flat().map(({ to }) => to), ...others])];
}

/** The engines and tiers of the topics, or of one, that write manifests according to the store or the configuration. */
function storesInSettings({ config, manifest }: Store, topic: string | undefined): string[] {
  const archives = [...config.engines.filter(hasManifests).map(({ name }) => name), ...(manifest.otherArchives ?? [])];
  return manifest.topics
    .filter(({ name }) => topic === undefined || name === topic)
    .flatMap(({ settings }) => instancesOf(settings))
    .filter((instance) => archives.includes(instance));
}

/** Opens a configured store that the cluster may have begun to use after the manifest of `from`. */
async function openIfNew(call: Call, from: Store, instance: string, cluster?: string): Promise<Store | undefined> {
  const { number, asOf, writtenAt, otherArchives = [] } = from.manifest;
  if ((number > 0 && asOf === undefined) || otherArchives.includes(instance)) return undefined;
  const found = await findFolder(call, from, instance, cluster).catch((cause: unknown) => {
    throw tierError(instance, cause);
  });
  if (found === undefined) return undefined;
  const { manifest, reader } = found;
  const isNewer = manifest.topics.length > 0 && (number === 0 || manifest.writtenAt > writtenAt);
  if (isNewer || (await reader.appendedSegments?.())?.some(({ label }) => label))
    return { config: from.config, instance, ...found };
  await reader.close();
  return undefined;
}

async function findFolder(call: Call, from: Store, instance: string, cluster?: string): Promise<Folder | undefined> {
  const open = (folder?: string): Promise<ArchiveReader> => openReader(call, archiveIn(from.config, instance), folder);
  return await findOwnFolder(cluster ? [cluster] : await foldersIn(open, from.reader.cluster), {
    instance,
    open,
    isOwn: (manifest) => isSameCluster(from.manifest, manifest),
    onUnidentified: (folder, error) => {
      if (cluster || !isStorageError(error, 'CORRUPT', 'FORMAT_TOO_NEW')) throw error;
      call.io.error(`The folder ${folder} of ${instance} is skipped: no readable manifest names its cluster.\n`);
    },
  });
}

async function foldersIn(
  open: (folder?: string) => Promise<ArchiveReader>,
  anyName: string,
): Promise<readonly string[]> {
  // a plug-in may refuse to open a folder that does not exist, and may be unable to list the others
  for (const folder of [anyName, undefined]) {
    const reader = await open(folder).catch((error: unknown) => {
      if (!(error instanceof RobustError && ['ARCHIVE_EMPTY', 'INVALID_ARGUMENT'].includes(error.code))) throw error;
    });
    try {
      if (reader?.clusters) return await reader.clusters();
      if (reader && folder === undefined) return [reader.cluster];
    } finally {
      await reader?.close();
    }
  }
  return [];
}

/** Opens a tier that the manifest of `from` names. A failure is an error, since the result would lack records. */
async function openTier(call: Call, from: Store, instance: string, cluster: string | undefined): Promise<Store> {
  const { config } = from;
  let reader: ArchiveReader | undefined;
  try {
    reader = await openReader(call, archiveIn(config, instance), cluster);
    const manifest = await manifestToRestore(reader, instance);
    if (!isSameCluster(from.manifest, manifest))
      throw new StorageError('INVALID_ARGUMENT', 'its manifest belongs to another cluster');
    return { config, instance, reader, manifest };
  } catch (cause) {
    await reader?.close();
    throw tierError(instance, cause);
  }
}

/** A restore changes the cluster's id, but not those of its topics. */
function isSameCluster(a: ArchiveManifest, b: ArchiveManifest): boolean {
  const ids = new Set(a.topics.map(({ id }) => id));
  return a.cluster === b.cluster || b.topics.some(({ id }) => ids.has(id));
}

function tierError(instance: string, cause: unknown): unknown {
  if (!(cause instanceof RobustError)) return cause;
  return new RobustError(cause.code, `cannot read tier ${instance}: ${cause.message}`, {
    cause,
    hint: `Check engines.${instance} in the configuration; \`engines export\` prints it for an added instance. Select a cluster in its store with --tier-cluster ${instance}=ID, or leave its records out with --skip-tier ${instance}`,
  });
}
