/** Every feature has a folder here and one entry below. Each command loads this file, so all its imports are lazy. */
import type { Command } from '../cli/command.ts';
import type { Explanations } from '../errors-explained.ts';
import type { NodeFeature } from '../node/node-parts.ts';

/** The commands whose names begin with these words, and how to load them. */
export type CommandEntry = readonly [prefixes: readonly string[], load: () => Promise<readonly Command[]>];

interface Registration {
  readonly node: () => Promise<NodeFeature>;
  readonly commands?: readonly CommandEntry[];
  readonly errors?: () => Promise<{ readonly ERRORS: Explanations }>;
}

/** In the order of `--help` and of the startup steps. */
const REGISTERED: readonly Registration[] = [
  {
    node: () => import('./clock/clock-routes.ts').then((m) => m.clockRoutes),
    commands: [[['clock'], () => import('./clock/cli/clock.ts').then((m) => [m.clockShow, m.clockAccept])]],
  },
  {
    node: () => import('./cluster/cluster-routes.ts').then((m) => m.feature),
    commands: [
      [['cluster'], () => import('./cluster/cli/cluster.ts').then((m) => m.clusterCommands)],
      [['cluster recover'], () => import('./cluster/cli/cluster-recover.ts').then((m) => [m.clusterRecover])],
    ],
    errors: () => import('./cluster/errors-explained.ts'),
  },
  {
    node: () => import('./engines/engine-routes.ts').then((m) => m.engineRoutes),
    commands: [
      [['engines'], () => import('./engines/cli/engines.ts').then((m) => [m.enginesLs])],
      [['engines'], () => import('./engines/cli/engine-changes.ts').then((m) => m.engineChangeCommands)],
    ],
    errors: () => import('./engines/errors-explained.ts'),
  },
  {
    node: () => import('./cost/cost-routes.ts').then((m) => m.feature),
    commands: [[['cost'], () => import('./cost/cli/cost.ts').then((m) => [m.cost])]],
  },
  {
    node: () => import('./topics/feature.ts').then((m) => m.feature),
    commands: [[['topic'], () => import('./topics/cli/topic.ts').then((m) => m.topicCommands)]],
    errors: () => import('./topics/errors-explained.ts'),
  },
  {
    node: () => import('./tables/feature.ts').then((m) => m.feature),
    commands: [
      [['table'], () => import('./tables/cli/table.ts').then((m) => [m.tableLs, m.tableDescribe, m.tableDrop])],
    ],
    errors: () => import('./tables/errors-explained.ts'),
  },
  {
    node: () => import('./groups/feature.ts').then((m) => m.feature),
    commands: [[['group'], () => import('./groups/cli/group.ts').then((m) => m.groupCommands)]],
    errors: () => import('./groups/errors-explained.ts'),
  },
  {
    node: () => import('./queues/queue-routes.ts').then((m) => m.feature),
    commands: [[['queue'], () => import('./queues/cli/queue.ts').then((m) => m.queueCommands)]],
    errors: () => import('./queues/errors-explained.ts'),
  },
  {
    node: () => import('./dead-letters/dead-letter-routes.ts').then((m) => m.deadLetterRoutes),
    commands: [[['dead'], () => import('./dead-letters/cli/dead.ts').then((m) => m.deadLetterCommands)]],
  },
  {
    node: () => import('./schemas/schema-routes.ts').then((m) => m.feature),
    commands: [[['schema'], () => import('./schemas/cli/schema.ts').then((m) => m.schemaCommands)]],
    errors: () => import('./schemas/errors-explained.ts'),
  },
  {
    node: () => import('./clients/client-routes.ts').then((m) => m.clientRoutes),
    commands: [[['client'], () => import('./clients/cli/client.ts').then((m) => [m.clientLs, m.clientKick])]],
  },
  {
    node: () => import('./bridges/bridge-routes.ts').then((m) => m.bridgeRoutes),
    commands: [[['bridge'], () => import('./bridges/cli/bridge.ts').then((m) => [m.bridgeLs])]],
  },
  {
    node: () => import('./mirror/feature.ts').then((m) => m.feature),
    commands: [[['mirror'], () => import('./mirror/cli/mirror.ts').then((m) => m.mirrorCommands)]],
    errors: () => import('./mirror/errors-explained.ts'),
  },
  {
    node: () => import('./sessions/session-routes.ts').then((m) => m.sessionRoutes),
    commands: [[['session'], () => import('./sessions/cli/session.ts').then((m) => m.sessionCommands)]],
  },
  {
    node: () => import('./readers/feature.ts').then((m) => m.feature),
    errors: () => import('./readers/errors-explained.ts'),
  },
  {
    node: () => import('./retained/retained-routes.ts').then((m) => m.retainedRoutes),
    commands: [[['retained'], () => import('./retained/cli/retained.ts').then((m) => m.retainedCommands)]],
  },
  {
    node: () => import('./access/access-routes.ts').then((m) => m.feature),
    commands: [
      [['user'], () => import('./access/cli/user.ts').then((m) => [m.userLs, m.userAdd, m.userAlter, m.userDelete])],
      [['acl'], () => import('./access/cli/acl.ts').then((m) => [m.aclLs, m.aclAdd, m.aclDelete, m.aclExplain])],
      [['import'], () => import('./access/cli/import-mosquitto.ts').then((m) => [m.importMosquitto])],
      [['quota'], () => import('./access/cli/quota.ts').then((m) => [m.quotaLs, m.quotaSet])],
    ],
    errors: () => import('./access/errors-explained.ts'),
  },
  {
    node: () => import('./archive/archive-routes.ts').then((m) => m.archiveRoutes),
    commands: [
      [['archive status'], () => import('./archive/cli/archive-status.ts').then((m) => [m.archiveStatus])],
      [
        ['archive ls', 'archive cat'],
        () => import('./archive/cli/archive.ts').then((m) => [m.archiveLs, m.archiveCat]),
      ],
      [['archive verify'], () => import('./archive/cli/archive-verify.ts').then((m) => [m.archiveVerify])],
      [['archive restore'], () => import('./archive/cli/archive-restore.ts').then((m) => [m.archiveRestore])],
    ],
  },
  {
    node: () => import('./snapshots/snapshot-routes.ts').then((m) => m.feature),
    commands: [[['snapshot'], () => import('./snapshots/cli/snapshot.ts').then((m) => m.snapshotCommands)]],
    errors: () => import('./snapshots/errors-explained.ts'),
  },
  {
    node: () => import('./undo/undo-routes.ts').then((m) => m.feature),
    commands: [[['topic restore'], () => import('./undo/cli/restore.ts').then((m) => [m.topicRestore])]],
  },
  {
    node: () => import('./records/record-routes.ts').then((m) => m.feature),
    commands: [
      [['pub'], () => import('./records/cli/pub.ts').then((m) => [m.pub])],
      [['sub'], () => import('./records/cli/sub.ts').then((m) => [m.sub])],
    ],
  },
  {
    node: () => import('./delayed/delayed-message-routes.ts').then((m) => m.delayedMessageRoutes),
    commands: [[['later'], () => import('./delayed/cli/later.ts').then((m) => [m.laterAdd, m.laterLs, m.laterCancel])]],
  },
  {
    node: () => import('./dashboard/event-routes.ts').then((m) => m.feature),
  },
];

export const featureCommands: readonly CommandEntry[] = REGISTERED.flatMap(({ commands = [] }) => commands);

export function nodeFeatures(): Promise<NodeFeature[]> {
  return Promise.all(REGISTERED.map(({ node }) => node()));
}

export async function allErrors(): Promise<Explanations> {
  const lists = await Promise.all([
    import('../errors-explained.ts'),
    ...REGISTERED.flatMap(({ errors }) => errors?.() ?? []),
  ]);
  return Object.assign({}, ...lists.map(({ ERRORS }) => ERRORS));
}

/** The features' lines in the one-screen `--help`. */
export const FEATURE_HELP = `
  pub, sub, later            Publish, read and schedule records
  topic, schema, table       Manage topics, their schemas and Iceberg tables
  engines, cost              Manage storage engines, and see what they cost
  archive, snapshot, mirror  Back up and restore; follow a Kafka cluster
  group, queue, dead         Manage consumer groups, queues and dead letters
  client, quota              List, disconnect and throttle clients
  session, retained, bridge  Inspect MQTT sessions, retained messages, bridges
  user, acl, import          Manage or import users and access rules
  cluster                    Create a cluster; add, drain and remove nodes`;

export { DEMO_TOPIC } from './tables/demo-topic.ts';
