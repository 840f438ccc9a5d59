import { DelayedMessages, Queues, Schemas } from '@robustmq/broker-common';
import {
  type Broker,
  type Clock,
  type ConnectedClients,
  type ConsumerGroups,
  type EngineInstance,
  founderOf,
  hasRole,
  type Listener,
  type Logger,
  MemoryShare,
  type Meta,
  NODE_ROLES,
  openStorage,
  type Random,
  refuseHalfRestored,
  systemClock,
  systemRandom,
  TopicUsage,
  traitsOf,
} from '@robustmq/core';
import { type Config, ConfigError } from '@robustmq/core/config';
import { initCluster, openDirectoryMarker, scopedMeta, skipLostCommits } from '@robustmq/core/internal';
import type { Bootstrap, MetaMember } from '@robustmq/meta';
import { accessOf, reportingAuthorizer } from '../access/access.ts';
import { AuditLog } from '../access/audit-log.ts';
import { makeFirstAdmin, watchAdmins } from '../access/first-admin.ts';
import { watchStoredRules } from '../access/stored-rule-watch.ts';
import { adminNames } from '../admin/browser-guard.ts';
import { ClusterGroups } from '../admin/cluster-groups.ts';
import { NodeReports } from '../admin/node-reports.ts';
import { OwnReports } from '../admin/own-reports.ts';
import type { AdminServer } from '../admin/server.ts';
import { addGroupLag } from '../metrics/group-lag.ts';
import { History } from '../metrics/history.ts';
import { addMetaMetrics } from '../metrics/meta-metrics.ts';
import { addNodeMetrics } from '../metrics/node-metrics.ts';
import { PrometheusMetrics } from '../metrics/prometheus.ts';
import { NodeSnapshots } from '../snapshot/node-snapshots.ts';
import { VERSION } from '../version.ts';
import { inOpeningOrder } from './broker-order.ts';
import { clusterIdOf, clusterSecretOf } from './cluster-id.ts';
import { bridgeIssues } from './config-issues.ts';
import { openDataDirectory, refuseOtherCluster } from './data-directory.ts';
import { DeletionWatch } from './deletion-watch.ts';
import { refuseSecondCluster } from './empty-disk.ts';
import { addDiskFill, type NodeEngine } from './engine-facts.ts';
import { journalOf, withJournal } from './journal.ts';
import { createLogger } from './logger.ts';
import type { ClusterLinks } from './node-links.ts';
import { openAdmin } from './open-admin.ts';
import { openBroker } from './open-broker.ts';
import { openEngine } from './open-engine.ts';
import { openMeta } from './open-meta.ts';
import { type NodeStatus, problemText, Readiness } from './readiness.ts';
import { reload } from './reload.ts';
import type { RunningNode } from './running-node.ts';
import { securityWarnings } from './security-warnings.ts';
import { Shutdown } from './shutdown.ts';
import { StartSteps } from './start-steps.ts';

const DAY_MS = 86_400_000;

export interface NodeWorld {
  readonly logger: Logger;
  readonly clock?: Clock;
  readonly random?: Random;
  /** Wraps the node's Meta, so that tests can inject delays and faults. */
  readonly wrapMeta?: (meta: Meta) => Meta;
  /** Creates or joins a cluster, if the node is not a member yet. */
  readonly begin?: Bootstrap | undefined;
  /** Abort it to stop the node during startup. */
  readonly signal?: AbortSignal;
}

/**
 * Assembles a node in this order: data directory, Generic Server (Admin API), Meta, engines (including the journal),
 * storage, brokers. If a step fails, everything opened so far is closed. Without a `world` it logs to standard error.
 */
export async function startNode(
  config: Config,
  world: NodeWorld = { logger: createLogger(config.log) },
): Promise<RunningNode> {
  const [unbridged] = bridgeIssues(config);
  if (unbridged !== undefined) throw new ConfigError([unbridged]);
  const machineClock = world.clock ?? systemClock;
  const random = world.random ?? systemRandom;
  const { logger } = world;
  const traits = traitsOf({ roles: config.roles ?? NODE_ROLES, ...config.node });
  const startedAt = machineClock.monotonic();
  const expedite = new AbortController();
  const metrics = new PrometheusMetrics(machineClock);
  metrics.addProcessMetrics();
  const readiness = new Readiness();
  const signal = world.signal ?? expedite.signal;
  const giveUp = (): void => expedite.abort();
  signal.addEventListener('abort', giveUp, { once: true });
  const steps = new StartSteps({ clock: machineClock, logger, signal, onStep: (what) => (readiness.step = what) });
  const shutdown = new Shutdown({ clock: machineClock, logger, drainTimeoutMs: config.node.drainTimeoutMs });
  const brokers: Broker[] = [];
  const nodeEngines: NodeEngine[] = [];
  let clusterId: string | undefined;
  let nodeId = config.node.id;
  let admin: AdminServer | undefined;
  let links: ClusterLinks | undefined;
  let clusterGroups: ClusterGroups | undefined;
  let queues: Queues | undefined;
  let member: MetaMember | undefined;
  let snapshots: NodeSnapshots | undefined;
  let schemas: Schemas | undefined;
  let later: DelayedMessages | undefined;

  const clients = (): ConnectedClients[] => brokers.flatMap(({ clients: own = [] }) => own);
  const status = (): NodeStatus => ({
    ...readiness.get(),
    phase: readiness.phase,
    version: VERSION,
    pid: process.pid,
    nodeId,
    clusterId,
    data: config.data,
    uptimeMs: Math.round(machineClock.monotonic() - startedAt),
    listeners: listeners(),
  });
  const listeners = (): Listener[] => [
    ...brokers.flatMap((broker) => broker.listeners()),
    ...(links === undefined ? [] : [links.listener]),
    ...(member === undefined
      ? []
      : [{ protocol: 'meta', host: config.meta.host, port: config.meta.port, setting: 'meta.port' }]),
    ...(admin === undefined ? [] : [admin.listener]),
  ];

  try {
    const data = await steps.take(`data directory ${config.data}`, () => openDataDirectory(config.data));
    shutdown.add('data directory', () => data.release());
    const deletion = await DeletionWatch.open({
      dataDir: config.data,
      clock: machineClock,
      logger,
      maxStepMs: config.storage.maxClockStepMs ?? DAY_MS,
    });
    const { clock } = deletion;
    readiness.deletion = deletion;
    readiness.listeners = listeners;
    shutdown.add('clock mark', () => deletion.close());

    const memory = new MemoryShare('requests', config.memory.requestBytes);
    addNodeMetrics(metrics, memory, readiness);

    const { auditFile } = config.access;
    const audit = auditFile === undefined ? undefined : new AuditLog(auditFile, { clock, logger });
    if (audit !== undefined) shutdown.add('audit log', () => audit.close());
    const { access, warnings: loginWarnings } = await accessOf(config, { clock, random, logger, audit });
    readiness.warningSources.push(loginWarnings);
    // two brokers of the same protocol share one group store
    const groups = (): ConsumerGroups | undefined => brokers.find((broker) => broker.groups !== undefined)?.groups;
    const reports = new NodeReports(new OwnReports({ clock, metrics, readiness, clients, nodeId: () => nodeId }));
    const history = new History(metrics, machineClock);
    shutdown.add('history', async () => history.close());
    addDiskFill(metrics, nodeEngines);
    addGroupLag(metrics, { groups, reports, storage: () => readiness.storage, clock, logger });
    addMetaMetrics(metrics, { member: () => member, clock: machineClock });
    admin = await openAdmin(config, {
      readiness,
      metrics,
      status,
      logger,
      clock,
      memory,
      reports,
      history,
      engines: () => nodeEngines,
      access,
      tls: config.admin.tls,
      names: adminNames(config),
      groups: () => (hasRole(traits, 'broker') ? groups() && (clusterGroups ?? groups()) : clusterGroups),
      queues: () => queues,
      deletion,
      member: () => member,
      snapshots: () => snapshots,
      schemas: () => schemas,
      later: () => later,
      brokerRoutes: () => brokers.flatMap(({ routes = [] }) => routes),
    });
    const server = admin;
    shutdown.add('admin', () => server.close());

    await steps.take('meta', () =>
      refuseSecondCluster(config, { data, clock, random, logger, signal, begin: world.begin }),
    );
    const opened = await steps.take('meta', () =>
      openMeta(config, {
        data,
        clock,
        random,
        logger,
        signal: expedite.signal,
        begin: world.begin,
        opening: (waiting) => {
          readiness.meta = waiting;
        },
      }),
    );
    member = opened.member;
    nodeId = member?.nodeId ?? nodeId;
    readiness.meta = opened;
    const closeMeta = once(() => opened.close());
    shutdown.add('meta', closeMeta);
    const meta = world.wrapMeta?.(opened) ?? opened;
    // must run before an engine can find its part of Meta empty
    await steps.take('meta', () => refuseHalfRestored(meta));
    clusterId = await steps.take('the cluster id in meta', () => clusterIdOf(meta, random));
    await refuseOtherCluster(config.data, clusterId);
    // must run before any offset is assigned
    if (member?.isRecovered === true) {
      const shards = await steps.take('shards of a recovered cluster', () => skipLostCommits(meta, random));
      logger.warn(
        { shards },
        'the other members are lost: shards continue beyond any offsets that those may have assigned',
      );
      await member.passed();
    }
    // other nodes may share this etcd, or join this member
    if (config.meta.use === 'etcd' || member?.isFounder === true)
      await initCluster(meta, { id: clusterId, founder: nodeId, random });
    member?.letIn();

    await steps.take('users', () => access.open(meta));
    shutdown.add('users', () => access.close());
    readiness.warningSources.push(watchStoredRules(access, logger));
    const firstPassword = await makeFirstAdmin(access, config);
    readiness.warningSources.push(watchAdmins(access, config));

    schemas = new Schemas({ meta, clock: machineClock, random, logger, metrics });
    shutdown.add('schemas', async () => schemas?.close());

    // without a cluster this Meta belongs to one node, so any earlier node id in it is gone
    const isAlone = (await steps.take('the cluster in meta', () => founderOf(meta))) === undefined;
    // no journal with etcd: such a cluster may have only two nodes, and a majority of two is both
    const journal = member === undefined ? undefined : await journalOf(config);
    const asInCluster = (given: Config): Config => (journal === undefined ? given : withJournal(given, journal));
    const inForce = asInCluster(config);
    const node = { id: nodeId, clusterId };
    if (!isAlone) {
      const opened = await steps.take('links to other nodes', async () => {
        const { openLinks } = await import('./node-links.ts'); // imported lazily so that a single node starts faster
        const secret = await clusterSecretOf(meta, random);
        return await openLinks(config, { node, secret, clock: machineClock, random, logger });
      });
      links = opened;
      shutdown.add('links to other nodes', () => opened.close());
    }

    const engines = new Map<string, EngineInstance>();
    const usage = new TopicUsage(metrics, () => readiness.storage?.topics() ?? []);
    const common = { clock, random, logger, metrics, meta, signal: expedite.signal };
    const identity = {
      node: nodeId,
      traits,
      markDirectory: (dir: string) =>
        openDirectoryMarker(dir, { check: config.node.restoreCheck ?? 'copies', clock: machineClock }),
      ...(isAlone && { isGone: async () => true }),
      ...(links !== undefined && { nodes: links.nodes }),
    };
    for (const engine of inForce.engines) {
      const instance = await steps.take(`engine ${engine.name}`, () =>
        openEngine(engine, data, { ...common, ...identity }, usage),
      );
      engines.set(engine.name, instance);
      nodeEngines.push({ ...engine, dir: data.engineDir(engine.name) });
      shutdown.add(`engine ${engine.name}`, () => instance.close());
    }

    const storage = await steps.take('storage', () =>
      openStorage({
        nodeId,
        version: VERSION,
        traits,
        ...(clusterId === undefined ? {} : { clusterId }),
        meta,
        engines,
        policy: inForce.policy,
        clock,
        random,
        logger,
        metrics,
        tuning: config.storage,
        ...(links !== undefined && { peers: links.peers, pings: links.nodes.pings }),
        ...(config.node.failureTimeoutMs !== undefined && { failureTimeoutMs: config.node.failureTimeoutMs }),
        isStarting: () => readiness.phase === 'starting',
        voters: async () => (await member?.status())?.members.flatMap(({ id, isVoter }) => (isVoter ? id : [])) ?? [],
      }),
    );
    readiness.storage = storage;
    const closeStorage = once(() => storage.close());
    shutdown.add('storage', closeStorage);
    // requests still in flight after the drain are aborted
    shutdown.addStorageClient('storage (drain)', () => shutdown.drain(storage.drain(), giveUp));
    snapshots = new NodeSnapshots({ ...common, config, storage, node, nodes: links?.nodes });
    admin.serve(storage);
    if (links !== undefined) {
      const { listener, nodes } = links;
      links.serve(storage);
      const others = { nodes, node: nodeId, up: () => storage.nodes?.() ?? [] };
      reports.join(others);
      clusterGroups = new ClusterGroups({ ...others, groups });
      // brokers call each other while they open
      await steps.take('the other nodes', () => storage.announce([listener]));
    }

    const authorizer = reportingAuthorizer(access);
    const acquired = Queues.acquire({ ...common, storage, node, nodes: links?.nodes, authorizer });
    queues = acquired;
    shutdown.addStorageClient('queues', () => acquired.release());
    const delayed = new DelayedMessages({
      ...common,
      ...config.later,
      storage,
      schemas,
      authorizer,
      node: nodeId,
      nodes: links?.nodes,
    });
    later = delayed;
    shutdown.addStorageClient('delayed messages', () => delayed.close());

    const ofPlugIns = new Map<string, readonly Listener[]>();
    for (const broker of inOpeningOrder(config.brokers)) {
      const ctx = {
        ...common,
        meta: scopedMeta(meta, `brokers/${broker.name}/`),
        storage,
        node,
        ...(links !== undefined && { nodes: links.nodes }),
        memory,
        authorizer: broker.definition.reportsChanges === true ? authorizer : access,
        authenticator: access,
        accessControl: access,
        schemas,
        later,
      };
      const running = await steps.take(`broker ${broker.name}`, () => openBroker(broker, ctx));
      brokers.push(running);
      if (broker.source !== 'first-party') ofPlugIns.set(broker.name, running.listeners());
      shutdown.addStorageClient(`broker ${broker.name}`, () => running.close());
    }
    await steps.take('the other nodes', () =>
      storage.announce(listeners().filter(({ setting }) => setting !== 'admin.port' && setting !== 'meta.port')),
    );
    const exposures = securityWarnings(config, { listeners: listeners(), ofPlugIns });
    for (const warning of exposures) logger.warn({}, problemText(warning));
    readiness.warningSources.push(() => exposures);
    signal.removeEventListener('abort', giveUp);
    readiness.phase = 'running';

    let stopping: Promise<void> | undefined;
    const stop = async (): Promise<void> => {
      if (readiness.phase !== 'failed') readiness.phase = 'draining';
      storage.release?.();
      const isMetaAvailable = (): boolean => opened.health().status !== 'failed';
      await shutdown.stop({
        drain: () => Promise.all(brokers.map((broker) => broker.drain())),
        isMetaAvailable,
        abandon: () => {
          giveUp();
          // a failure of either is logged when the shutdown reaches that part
          closeStorage().catch(() => {});
          if (!isMetaAvailable()) closeMeta().catch(() => {});
        },
      });
    };
    return {
      config: inForce,
      clusterId,
      ...(firstPassword !== undefined && { firstPassword }),
      storage,
      metrics,
      status,
      listeners,
      reload: (now) => reload(config, asInCluster(now), storage),
      fail: (detail) => readiness.fail(detail),
      stop: () => (stopping ??= stop()),
    };
  } catch (error) {
    expedite.abort();
    // closing another plug-in may hang, just as this open did
    await shutdown.drain(shutdown.closeAll());
    throw error;
  }
}

function once(run: () => Promise<void>): () => Promise<void> {
  let running: Promise<void> | undefined;
  return () => (running ??= run());
}
