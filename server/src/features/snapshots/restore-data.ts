/** Restores a snapshot into the data directory and the engines of a configuration, as those of a single node. */

import { cp, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { noopMetrics, type OpenEngineInstance, systemRandom } from '@robustmq/core';
import type { RestoredShard } from '@robustmq/core/internal/archive';
import { FIRST_FORMAT, raiseFormat } from '@robustmq/core/internal/cluster';
import type { Config, ConfiguredEngine } from '@robustmq/core/internal/config';
import type { EngineInstance } from '@robustmq/core/internal/engine';
import {
  type Continuation,
  discardingInstance,
  dryRunSnapshot,
  notEmpty,
  type RestoreSnapshotOptions,
  restoreSnapshot,
  type TopicRestored,
} from '@robustmq/core/internal/snapshot';
import { TopicUsage } from '@robustmq/core/internal/storage';
import { type LevelMeta, openEtcdMeta, openLevelMeta } from '@robustmq/meta';
import { SYSTEM_DEPENDENCIES } from '../../cli/system-dependencies.ts';
import { checkDataDirectory, openDataDirectory } from '../../node/data-directory.ts';
import { openEngine } from '../../node/open-engine.ts';
import { recordRestoredEngine } from '../../plugins/owners.ts';

/** A directory with one of these entries has been used by a node. It is refused before anything in it is opened. */
const NODE_MARKERS = ['CLUSTER', 'raft', 'DISPOSABLE'];

interface Options extends Pick<RestoreSnapshotOptions, 'folder' | 'manifest' | 'signal' | 'progress'> {
  readonly continuation?: Continuation | undefined;
  readonly onShard?: (topic: string, shard: RestoredShard) => void;
  /** Other features' options for `restoreSnapshot`. The map is filled when the engines open. */
  readonly featureOptions?: (engines: ReadonlyMap<string, EngineInstance>) => object;
}

/** @throws DATA_NOT_EMPTY, and as `openDataDirectory` and `restoreSnapshot` */
export async function restoreData(config: Config, options: Options): Promise<TopicRestored[]> {
  await refuseNodeData(config);
  const data = await openDataDirectory(config.data);
  const engines = new Map<string, OpenEngineInstance>();
  try {
    const meta = await openRestoredMeta(config, data.metaDir);
    const common = { ...SYSTEM_DEPENDENCIES, meta, metrics: noopMetrics, signal: options.signal, node: config.node.id };
    const usage = new TopicUsage(noopMetrics, () => []);
    const open = async (engine: ConfiguredEngine, isAdopted: boolean): Promise<OpenEngineInstance> => {
      if (isAdopted) await recordRestoredEngine(meta, systemRandom, engine);
      return await openEngine(engine, data, common, usage);
    };
    try {
      const { format = FIRST_FORMAT } = options.manifest;
      await data.raiseFormat(format);
      const restored = await restoreSnapshot({ ...(await coreOptions(config, options, engines, open)), meta });
      await raiseFormat(common, format);
      return restored;
    } finally {
      await Promise.allSettled([...engines.values()].map((engine) => engine.close()));
      await meta.close();
    }
  } finally {
    await data.release();
  }
}

/** Like {@link restoreData}, but changes nothing. The snapshot's folder must be in a `readOnlyStore`. */
export async function previewData(config: Config, options: Options): Promise<TopicRestored[]> {
  await refuseNodeData(config);
  await checkDataDirectory(config.data);
  const all = await coreOptions(config, options, new Map(), async ({ name, definition }) =>
    discardingInstance(name, definition),
  );
  // an earlier restore may have left a database, and opening one changes its files
  const metaDir = join(config.data, 'meta');
  const copy = (await namesIn(metaDir)).length > 0 ? await mkdtemp(join(tmpdir(), 'robust-dry-run-')) : undefined;
  try {
    if (copy !== undefined) await cp(metaDir, copy, { recursive: true, dereference: true });
    const meta =
      copy !== undefined || config.meta.use === 'etcd' ? await openRestoredMeta(config, copy ?? '') : undefined;
    return await dryRunSnapshot(all, meta).finally(() => meta?.close());
  } finally {
    if (copy !== undefined) await rm(copy, { recursive: true, force: true });
  }
}

async function refuseNodeData({ data }: Config): Promise<void> {
  if ((await namesIn(data)).some((name) => NODE_MARKERS.includes(name)))
    throw notEmpty(`${data} holds the data of a node`, 'Choose a new directory with --data');
}

/** Uses a local database even if the configuration says raft: `cluster init` later adopts this database. */
function openRestoredMeta({ meta }: Config, dir: string): Promise<LevelMeta> {
  return meta.use === 'etcd'
    ? openEtcdMeta({ ...meta, ...SYSTEM_DEPENDENCIES })
    : openLevelMeta({ ...SYSTEM_DEPENDENCIES, dir });
}

async function coreOptions<Instance extends EngineInstance>(
  config: Config,
  options: Options,
  engines: Map<string, Instance>,
  open: (engine: ConfiguredEngine, isAdopted: boolean) => Promise<Instance>,
): Promise<Omit<RestoreSnapshotOptions, 'meta'> & { checkEngines(own: readonly string[]): Promise<void> }> {
  const { abortIfOngoing } = await import('@robustmq/broker-kafka/internal/mirror');
  const { takesOver = false, tiers = [] } = options.continuation ?? {};
  return {
    ...options,
    ...options.featureOptions?.(engines),
    ...SYSTEM_DEPENDENCIES,
    policy: config.policy,
    amend: new Map([['__transactions', abortIfOngoing]]),
    async checkEngines(own: readonly string[]) {
      for (const engine of config.engines) if (!own.includes(engine.name)) await refuseUsedDirectory(config, engine);
    },
    async openEngines() {
      for (const given of config.engines) {
        const isAdopted = takesOver && tiers.some(({ instance }) => instance === given.name);
        engines.set(given.name, await open(given, isAdopted));
      }
      return engines;
    },
  };
}

/**
 * Throws if the engine's configured directory is not empty. If the old node's configuration is reused, this is the old
 * node's directory, and opening the engine would write to it.
 */
async function refuseUsedDirectory({ data }: Config, { name, config: { dir } }: ConfiguredEngine): Promise<void> {
  if (dir === undefined && (await namesIn(join(data, 'engines', name, 'segments'))).length > 0)
    throw notEmpty(`engine ${name} has segments`, 'Give it storage of its own, and begin with a new data directory');
  if (typeof dir === 'string' && (await namesIn(dir)).some((entry) => entry !== 'lost+found'))
    throw notEmpty(`${dir}, the directory of engine ${name}, is in use`, `Set engines.${name}.dir to a new directory`);
}

/** Read errors are ignored here; the code that opens the directory reports them. */
function namesIn(dir: string): Promise<string[]> {
  return readdir(dir).catch(() => []);
}
