import { founderOf, loadClusterTime, waitForClusterTime } from '@robustmq/core/internal/cluster';
import { type Config, failOn } from '@robustmq/core/internal/config';
import { generateAdmin, watchAdmins } from '../features/access/first-admin.ts';
import { accessReloadStep } from '../features/access/reload-access.ts';
import { AddedEngines, refuseNameClash } from '../features/engines/added-engines.ts';
import { EngineChanges } from '../features/engines/engine-changes.ts';
import { followAddedEngines } from '../features/engines/rows.ts';
import { nodeFeatures } from '../features/registry.ts';
import { recordEngineOwners } from '../stored/unrecorded-owners.ts';
import { refuseUnusable } from './config-issues.ts';
import { handOverShards } from './hand-over.ts';
import { isJournalInUse, journalToRun, withJournal } from './journal.ts';
import { createLogger } from './logger.ts';
import { memoryPlanOf } from './memory-plan-of.ts';
import { NodeParts, type NodeWorld } from './node-parts.ts';
import { once } from './once.ts';
import { sharedPortsWithoutCluster } from './port-issues.ts';
import { logLevelStep, type ReloadStep, reload } from './reload.ts';
import { watchForRestart } from './restart-watch.ts';
import type { RunningNode } from './running-node.ts';
import { setRecordsAside } from './set-aside.ts';
import { startBrokers } from './start-brokers.ts';
import { startAdmin, startLocal } from './start-local.ts';
import { type StartedMeta, startMeta, startSchemas, startUsers } from './start-meta.ts';
import { type StartedStorage, serveStorage, startEngines, startLinks, startStorage } from './start-storage.ts';
import { takeOverStores } from './store-leases.ts';

const CLOCKS_STEP = 'the clocks of the other nodes';

/**
 * Assembles a node in this order: data directory, Admin API, Meta, engines (including the journal), storage, brokers.
 * If a step fails, everything opened so far is closed. Without `world`, the node logs to standard error.
 */
export async function startNode(
  config: Config,
  world: NodeWorld = { logger: createLogger(config.log) },
): Promise<RunningNode> {
  await refuseUnusable(config, world.begin);
  failOn(await sharedPortsWithoutCluster(config, world.begin));
  const parts = new NodeParts(config, world, await memoryPlanOf(config, world.begin));
  const { signal, expedite, shutdown } = parts;
  const abortPendingWork = (): void => expedite.abort();
  signal.addEventListener('abort', abortPendingWork, { once: true });
  try {
    const node = await start(parts);
    signal.removeEventListener('abort', abortPendingWork);
    parts.readiness.phase = 'running';
    return node;
  } catch (error) {
    expedite.abort();
    // limit the wait, because closing another plug-in may hang too
    await shutdown.drain(shutdown.closeAll());
    parts.secrets.redactError(error);
    throw error;
  }
}

async function start(parts: NodeParts): Promise<RunningNode> {
  const { random, logger, metrics, readiness, steps, expedite } = parts;
  const features = await nodeFeatures();
  const local = await startLocal(parts);
  const admin = await startAdmin(parts, local, features);
  const startedMeta = await startMeta(parts, local);
  const { meta, format, clusterId } = startedMeta;
  await startUsers(parts, local, meta);
  const schemas = startSchemas(parts, meta);

  // without a cluster, this Meta belongs to one node, so any other node id in it is a former node that no longer exists
  const isStandalone = (await steps.run('the cluster in meta', () => founderOf(meta))) === undefined;
  const common = { clock: local.clock, random, logger, metrics, meta, signal: expedite.signal };
  const context = { node: { id: parts.nodeId, clusterId }, common };
  if (!isStandalone) {
    await steps.run('the releases of the other nodes', () => format.watchNodes());
    await steps.run(CLOCKS_STEP, () => loadClusterTime(local.clock, meta, { ...parts.traits, id: parts.nodeId }));
    await startLinks(parts, context);
  }
  const rows = await steps.run('added engine instances', () => followAddedEngines(common));
  parts.shutdown.addStorageClient('the watch of added engine instances', () => rows.close());
  const { config } = parts;
  await steps.run('the owners of instances', () => recordEngineOwners(common, config.engines, local.data.wasPublic));
  refuseNameClash(config, rows.current);
  const isInUse = (): Promise<boolean> => steps.run('meta', () => isJournalInUse(meta));
  const journal = await journalToRun(config, parts.member !== undefined, isInUse);
  const withClusterDefaults = (given: Config): Config => (journal === undefined ? given : withJournal(given, journal));
  const effectiveConfig = withClusterDefaults(config);
  const folders = await steps.run('the directories of the engines', () =>
    setRecordsAside(config, rows.current.instances),
  );
  if (folders.length > 0) logger.warn({ folders }, "delete this node's former data once no replicas are missing");
  const engines = await startEngines(parts, context, {
    inForce: effectiveConfig,
    data: local.data,
    isAlone: isStandalone,
  });
  const added = new AddedEngines({ config: effectiveConfig, rows, engines, common });
  await steps.run('added engine instances', () => added.sync());
  const policy = added.policyOf(effectiveConfig);
  await takeOverStores(parts, { ...common, policy }, engines);
  const startedStorage = await startStorage(parts, context, {
    policy,
    engines: engines.instances,
    format: () => format.current,
    isAddedInstance: (instance) => rows.current.instances.some(({ name }) => name === instance),
  });
  const { storage } = startedStorage;
  added.follow(storage);
  schemas.recordUsesIn(storage);
  parts.shutdown.addStorageClient('added engine instances', () => added.close());
  parts.services.add(
    new EngineChanges({ added, rows, storage, common, nodeId: parts.nodeId, nodes: parts.links?.nodes }),
  );
  const open = { ...context, storage, engines, addedEngines: rows };
  for (const feature of parts.featureSteps) await feature.prepare?.(open);
  await serveStorage(parts, storage, admin);
  const formed = parts.member?.formed;
  if (formed !== undefined) await steps.run('the brokers (waiting for a second node of meta.addrs to join)', formed);
  if (!isStandalone) await steps.run(CLOCKS_STEP, () => waitForClusterTime(local.clock, expedite.signal));
  for (const feature of parts.featureSteps) await feature.start?.(open);
  await startBrokers(parts, { ...context, memory: local.memory, access: local.access, storage, schemas });
  parts.generatedPassword(await steps.run('users', () => generateAdmin(local.access)));
  readiness.warningSources.push(watchAdmins(local.access));
  await steps.run('the format', () => format.started());

  const reloadSteps: ReloadStep[] = [logLevelStep(logger), accessReloadStep(parts)];
  const removed = parts.traits.isDisposable === true ? parts.member?.refused : undefined;
  const restart = watchForRestart(readiness, parts.machineClock, logger);
  parts.shutdown.add('the liveness watch', () => restart.close());
  return {
    failed: restart.needed,
    ...(removed !== undefined && { removed }),
    config: effectiveConfig,
    clusterId,
    get requiresLogin() {
      return local.access.anonymous === 'refused';
    },
    get firstPassword() {
      return parts.firstPassword;
    },
    storage,
    metrics,
    status: () => parts.status(),
    listeners: () => parts.listeners(),
    reload: (given) =>
      engines.exclusively(async () => {
        parts.secrets.add(given);
        const now = withClusterDefaults(given);
        return await reload({ started: config, storage, engines: added, steps: reloadSteps }, now);
      }),
    fail: (detail) => readiness.fail(detail),
    stop: once(() => stop(parts, startedMeta, startedStorage)),
  };
}

async function stop(
  parts: NodeParts,
  meta: StartedMeta,
  { storage, close: closeStorage }: StartedStorage,
): Promise<void> {
  const { readiness, shutdown, brokers, expedite } = parts;
  if (readiness.phase !== 'failed') readiness.phase = 'draining';
  storage.release();
  await shutdown.stop({
    drain: async () => {
      const isServingMember = storage.cluster !== undefined && readiness.phase !== 'failed' && meta.isAvailable();
      if (parts.traits.isDisposable === true || isServingMember) await handOverShards(parts, storage);
      await Promise.all(brokers.map((broker) => broker.drain()));
    },
    isMetaAvailable: meta.isAvailable,
    abandon: () => {
      expedite.abort();
      // a failure of either is logged when the shutdown reaches that part
      closeStorage().catch(() => {});
      if (!meta.isAvailable()) meta.close().catch(() => {});
    },
  });
}
