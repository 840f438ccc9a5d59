/** The steps of a node's startup that open the links to other nodes, the engines and the storage. */

import type { OpenEngineInstance, StorageOptions } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import { StoreLeases } from '@robustmq/core/internal/engine';
import { followWalEnd, skipLostTails, type WalEndContext } from '@robustmq/core/internal/recovery';
import { openDirectoryMarker } from '@robustmq/core/internal/runtime';
import { type InternalStorage, openInternalStorage, TopicUsage } from '@robustmq/core/internal/storage';
import { COMMIT } from '../commit.ts';
import { unregisterPools } from '../memory/memory-account.ts';
import { isBuiltIn, plugInName } from '../plugins/owners.ts';
import { VERSION } from '../version.ts';
import { clusterSecretOf } from './cluster-id.ts';
import type { DataDirectory } from './data-directory.ts';
import type { CommonContext, NodeContext } from './feature-steps.ts';
import { isJournal } from './journal.ts';
import { NodeEngines } from './node-engines.ts';
import type { NodeParts } from './node-parts.ts';
import { once } from './once.ts';
import { openEngine } from './open-engine.ts';
import type { StartedAdmin } from './start-local.ts';
import { failIfCopy, startStoreLeases } from './store-leases.ts';

export async function startLinks(parts: NodeParts, { node, common: { meta } }: NodeContext): Promise<void> {
  const { config, machineClock, random, logger, metrics, readiness, steps, shutdown } = parts;
  const opened = await steps.run('links to other nodes', async () => {
    const { openLinks } = await import('./node-links.ts'); // imported lazily so that a single node starts faster
    const secret = await clusterSecretOf(meta, random);
    const isRunning = (): boolean => readiness.phase === 'running';
    const tokenFile = parts.member?.tokenFile;
    return await openLinks(config, {
      node,
      secret,
      tokenFile,
      clock: machineClock,
      random,
      logger,
      metrics,
      isRunning,
    });
  });
  parts.links = opened;
  shutdown.add('links to other nodes', () => opened.close());
}

export async function startEngines(
  parts: NodeParts,
  { common }: NodeContext,
  {
    inForce,
    data,
    isAlone,
  }: {
    readonly inForce: Config;
    readonly data: DataDirectory;
    readonly isAlone: boolean;
  },
): Promise<NodeEngines> {
  const { config, machineClock, traits, metrics, readiness, steps, shutdown, nodeEngines, nodeId, links } = parts;
  const usage = new TopicUsage(metrics, () => readiness.storage?.topics() ?? []);
  const identity = {
    node: nodeId,
    traits,
    storeLeases: await startStoreLeases(parts, common.meta),
    markDirectory: (dir: string) =>
      openDirectoryMarker(dir, { check: config.node.restoreCheck ?? 'copies', clock: machineClock }),
    ...(isAlone && { isGone: async () => true }),
    ...(links !== undefined && { nodes: links.nodes }),
  };
  const engines = new NodeEngines({
    list: nodeEngines,
    dirOf: (name) => data.engineDir(name),
    open: (engine, currentConfig) => {
      const own = metrics.of(plugInName('engine', engine));
      const sized = parts.memoryPlan.sized('engines', engine);
      const open = (more: WalEndContext): Promise<OpenEngineInstance> =>
        openEngine(sized, data, { ...common, ...identity, ...more, metrics: own, currentConfig }, usage);
      if (isJournal(engine) && links !== undefined && config.node.disposable !== true)
        return open(journalWalContext(parts, common, engine.name));
      const isUnreplicated = isBuiltIn(engine) && engine.definition.capabilities.placement === 'node';
      return isUnreplicated && config.node.disposable !== true ? openWithWalEnd(parts, common, open) : open({});
    },
    storage: () => readiness.storage,
    onRemoved: (name) => unregisterPools(metrics, `engines.${name}`),
    onStop: (name, close) => shutdown.add(name, close),
  });
  parts.engines = engines;
  readiness.engines = engines.instances;
  for (const engine of inForce.engines) await steps.run(`engine ${engine.name}`, () => engines.openAtStart(engine));
  shutdown.add('engines opened after the start', () => engines.closeAdded());
  return engines;
}

export interface StartedStorage {
  readonly storage: InternalStorage;
  /** Idempotent. */
  close(): Promise<void>;
}

export async function startStorage(
  parts: NodeParts,
  { node, common }: NodeContext,
  given: Pick<StorageOptions, 'policy' | 'engines' | 'format' | 'isAddedInstance'>,
): Promise<StartedStorage> {
  const { meta, clock } = common;
  const { config, random, logger, traits, expedite, metrics, readiness, steps, shutdown, nodeId, links, member } =
    parts;
  if (links !== undefined && config.node.disposable !== true)
    await steps.run('storage', () => checkForRestore(parts, { meta, engines: given.engines }));
  const storage = await steps.run('storage', () =>
    openInternalStorage({
      nodeId,
      version: VERSION,
      commit: COMMIT,
      traits,
      clusterId: node.clusterId,
      meta,
      ...given,
      protectData: true,
      acceptDataLoss: parts.world.acceptDataLoss,
      storeLeases: parts.services.get(StoreLeases),
      clock,
      random,
      logger,
      metrics,
      tuning: config.storage,
      lacksTableDirectory: links !== undefined && config.tables?.dir === undefined,
      ...(links !== undefined && { peers: links.peers, pings: links.nodes.pings }),
      ...(config.node.failureTimeoutMs !== undefined && { failureTimeoutMs: config.node.failureTimeoutMs }),
      ...(config.node.removeAfterMs !== undefined && { removeAfterMs: config.node.removeAfterMs }),
      ...(config.cluster.maxNodes !== undefined && { maxNodes: config.cluster.maxNodes }),
      isStarting: () => readiness.phase === 'starting',
      hasAllReaders: () => readiness.phase === 'running',
      voters: async () => (await member?.status())?.members.flatMap(({ id, isVoter }) => (isVoter ? id : [])) ?? [],
    }),
  );
  readiness.storage = storage;
  failIfCopy(parts, storage);
  const closeStorage = once(() => storage.close());
  shutdown.addStorage(closeStorage);
  // requests still in flight after the drain are aborted
  shutdown.addStorageClient('storage (drain)', () => shutdown.drain(storage.drain(), () => expedite.abort()));
  return { storage, close: closeStorage };
}

/** Makes the storage available to the Admin API and to the other nodes. */
export async function serveStorage(
  parts: NodeParts,
  storage: InternalStorage,
  { admin, reports }: StartedAdmin,
): Promise<void> {
  const { steps, nodeId, links } = parts;
  admin.serve(storage);
  if (links !== undefined) {
    const { listener, nodes } = links;
    links.serve(storage);
    reports.join({ nodes, node: nodeId, up: () => storage.placement.nodes() });
    // announce this node's cluster port now, because brokers call other nodes while they open
    await steps.run('the other nodes', () => storage.announce([listener]));
  }
}

/** Keeps an instance whose write-ahead log was restored or truncated from reusing offsets. */
async function openWithWalEnd(
  parts: NodeParts,
  common: CommonContext,
  open: (context: WalEndContext) => Promise<OpenEngineInstance>,
): Promise<OpenEngineInstance> {
  let durableEnd: (() => number) | undefined;
  const instance = await open({
    trackWalEnd: (read) => {
      durableEnd = read;
    },
  });
  if (durableEnd === undefined) return instance;
  const isNeeded = (): boolean =>
    parts.links !== undefined ||
    [...(parts.engines?.instances.values() ?? [])].some(
      (one) => one !== instance && one.capabilities.durability !== 'none',
    );
  return await followUntilClosed(instance, { ...common, node: parts.nodeId, instance, durableEnd, isNeeded });
}

/** Keeps a journal that was restored from a block-level snapshot from counting as a replica before it has caught up. */
function journalWalContext(
  { config, machineClock, nodeId }: NodeParts,
  common: CommonContext,
  name: string,
): WalEndContext {
  return {
    markWalDirectory: async (dir, { incarnation, durableEnd }) => {
      const marker = await openDirectoryMarker(dir, {
        check: config.node.restoreCheck ?? 'copies',
        clock: machineClock,
      });
      const instance = { name, engine: { incarnation } };
      const onLoss = marker.distrust;
      return followUntilClosed(marker, { ...common, node: nodeId, instance, durableEnd, onLoss, isNeeded: () => true });
    },
  };
}

/** Records the log's end in Meta for as long as `owner` is open. Closes it if that cannot begin. */
async function followUntilClosed<Owner extends { close(): Promise<void> }>(
  owner: Owner,
  options: Parameters<typeof followWalEnd>[0],
): Promise<Owner> {
  const { close } = owner;
  try {
    const stop = await followWalEnd(options);
    owner.close = () => {
      stop();
      return close();
    };
    return owner;
  } catch (error) {
    await close();
    throw error;
  }
}

/** Keeps a node that was restored from a backup from reusing the offsets of its unreplicated topics. */
async function checkForRestore(parts: NodeParts, given: Pick<StorageOptions, 'meta' | 'engines'>): Promise<void> {
  const { config, machineClock, random, logger, shutdown, nodeId } = parts;
  // `off` releases a node that waits for others, which this check never does
  const check = config.node.restoreCheck === 'unclean' ? 'unclean' : 'copies';
  const marker = await openDirectoryMarker(config.data, { check, clock: machineClock });
  shutdown.add('the marker of the data directory', () => marker.close());
  const { copiedBefore } = marker;
  if (copiedBefore === undefined) return;
  const shards = await skipLostTails({ ...given, random, clock: machineClock, node: nodeId, copiedBefore });
  if (shards > 0)
    logger.warn({ shards }, 'the data directory is an older copy: unreplicated shards continue after an offset gap');
  await marker.trust();
}
