/** Restores a snapshot into the data directory and the engines of a configuration, as those of a single node. */

import { readdir } from 'node:fs/promises';
import {
  noopMetrics,
  type OpenEngineInstance,
  silentLogger,
  systemClock,
  systemRandom,
  TopicUsage,
} from '@robustmq/core';
import type { Config, ConfiguredEngine } from '@robustmq/core/config';
import type { FormatBarrierContext } from '@robustmq/core/internal';
import type { Continuation } from '@robustmq/core/internal/snapshot';
import { notEmpty, type RestoreSnapshotOptions, restoreSnapshot, type TopicRestored } from '@robustmq/core/snapshot';
import { openEtcdMeta, openLevelMeta } from '@robustmq/meta';
import { openDataDirectory } from '../../node/data-directory.ts';
import { openEngine } from '../../node/open-engine.ts';
import { engineWith } from '../../plugins/name-clashes.ts';
import { recordRestoredEngine } from '../../plugins/owners.ts';

/** The snapshot may use features that older releases lack. The node records them when it first starts. */
const RAISED_BARRIER: FormatBarrierContext = { formatBarrier: { isRaised: true, onRaise: () => () => {} } };

/** A directory with one of these entries has been used by a node. It is refused before anything in it is opened. */
const NODE_MARKERS = ['CLUSTER', 'raft', 'DISPOSABLE'];

/** @throws DATA_NOT_EMPTY, and as `openDataDirectory` and `restoreSnapshot` */
export async function restoreData(
  config: Config,
  options: Pick<RestoreSnapshotOptions, 'folder' | 'manifest' | 'signal' | 'progress'> & {
    readonly continuation?: Continuation | undefined;
  },
): Promise<TopicRestored[]> {
  if ((await namesIn(config.data)).some((name) => NODE_MARKERS.includes(name)))
    throw notEmpty(`${config.data} holds the data of a node`, 'Choose a new directory with --data');
  const { abortIfOngoing } = await import('@robustmq/broker-kafka');
  const world = { clock: systemClock, random: systemRandom, logger: silentLogger };
  const data = await openDataDirectory(config.data);
  const engines = new Map<string, OpenEngineInstance>();
  try {
    // use a local database even if the configuration says raft: `cluster init` later adopts this database
    const meta = await (config.meta.use === 'etcd'
      ? openEtcdMeta({ ...config.meta, ...world })
      : openLevelMeta({ ...world, dir: data.metaDir }));
    try {
      const common = { ...world, meta, metrics: noopMetrics, signal: options.signal, node: config.node.id };
      const usage = new TopicUsage(noopMetrics, () => []);
      return await restoreSnapshot({
        ...options,
        ...world,
        meta,
        policy: config.policy,
        amend: new Map([['__transactions', abortIfOngoing]]),
        async openEngines(own) {
          for (const engine of config.engines) if (!own.includes(engine.name)) await refuseUsedDirectory(engine);
          for (const given of config.engines) {
            const { takesOver, tiers = [] } = options.continuation ?? {};
            const isAdopted = takesOver && tiers.some(({ instance }) => instance === given.name);
            // the instance that holds the snapshot stays with the engine that has read it
            const unadopted = given.name === config.snapshots?.engine ? engineWith('openBlobs', given) : given;
            const engine = isAdopted ? engineWith('openArchive', given) : unadopted;
            if (isAdopted) await recordRestoredEngine(meta, systemRandom, engine);
            engines.set(engine.name, await openEngine(engine, data, { ...common, ...RAISED_BARRIER }, usage));
          }
          return engines;
        },
      });
    } finally {
      await Promise.allSettled([...engines.values()].map((engine) => engine.close()));
      await meta.close();
    }
  } finally {
    await data.release();
  }
}

/**
 * Throws if the engine's configured directory is not empty. If the old node's configuration is reused, this is the old
 * node's directory, and opening the engine would write to it.
 */
async function refuseUsedDirectory({ name, config: { dir } }: ConfiguredEngine): Promise<void> {
  if (typeof dir === 'string' && (await namesIn(dir)).some((entry) => entry !== 'lost+found'))
    throw notEmpty(`${dir}, the directory of engine ${name}, is in use`, `Set engines.${name}.dir to a new directory`);
}

/** Read errors are ignored here; the code that opens the directory reports them. */
function namesIn(dir: string): Promise<string[]> {
  return readdir(dir).catch(() => []);
}
