import type { Command } from './command.ts';

/** The commands whose names begin with these words, and how to load them. */
type Entry = readonly [prefixes: readonly string[], load: () => Promise<readonly Command[]>];

/** Loads only the commands that the words may name. Loading all of them takes longer than most commands run. */
export function commandsMatching(words: readonly string[]): Promise<Command[]> {
  const matches = (prefix: string): boolean => prefix.split(' ').every((word, at) => words[at] === word);
  return loadEntries(ENTRIES.filter(([prefixes]) => prefixes.some(matches)));
}

/** In the order shown by `--help`. */
export function allCommands(): Promise<Command[]> {
  return loadEntries(ENTRIES);
}

async function loadEntries(entries: readonly Entry[]): Promise<Command[]> {
  return (await Promise.all(entries.map(([, load]) => load()))).flat();
}

const ENTRIES: readonly Entry[] = [
  [['start'], () => import('./commands/start.ts').then((m) => [m.start])],
  [['status'], () => import('./commands/status.ts').then((m) => [m.status])],
  [['check'], () => import('./commands/check.ts').then((m) => [m.check])],
  [['config'], () => import('./commands/config.ts').then((m) => [m.configPrint, m.configSchema, m.configInit])],
  [['rollback'], () => import('./commands/rollback.ts').then((m) => [m.rollbackCheck])],
  [['clock'], () => import('./commands/clock.ts').then((m) => [m.clockShow, m.clockAccept])],
  [['cluster'], () => import('./commands/cluster-begin.ts').then((m) => [m.clusterInit, m.clusterJoin])],
  [['cluster'], () => import('./commands/cluster.ts').then((m) => m.clusterCommands)],
  [['cluster recover'], () => import('./commands/cluster-recover.ts').then((m) => [m.clusterRecover])],
  [['engines'], () => import('./commands/engines.ts').then((m) => [m.enginesLs])],
  [['engines'], () => import('./commands/engine-changes.ts').then((m) => m.engineChangeCommands)],
  [['cost'], () => import('./commands/cost.ts').then((m) => [m.cost])],
  [
    ['topic'],
    () =>
      import('./commands/topic.ts').then((m) => [
        m.topicLs,
        m.topicCreate,
        m.topicDescribe,
        m.topicGet,
        m.topicAlter,
        m.topicDelete,
        m.topicRecover,
      ]),
  ],
  [['table'], () => import('./commands/table.ts').then((m) => [m.tableLs, m.tableDescribe, m.tableDrop])],
  [
    ['group'],
    () => import('./commands/group.ts').then((m) => [m.groupLs, m.groupDescribe, m.groupReset, m.groupDelete]),
  ],
  [['queue'], () => import('./commands/queue.ts').then((m) => m.queueCommands)],
  [['dead'], () => import('./commands/dead.ts').then((m) => m.deadLetterCommands)],
  [['schema'], () => import('./commands/schema.ts').then((m) => m.schemaCommands)],
  [['client'], () => import('./commands/client.ts').then((m) => [m.clientLs, m.clientKick])],
  [['bridge'], () => import('./commands/bridge.ts').then((m) => [m.bridgeLs])],
  [['session'], () => import('./commands/session.ts').then((m) => m.sessionCommands)],
  [['retained'], () => import('./commands/retained.ts').then((m) => m.retainedCommands)],
  [['user'], () => import('./commands/user.ts').then((m) => [m.userLs, m.userAdd, m.userAlter, m.userDelete])],
  [['acl'], () => import('./commands/acl.ts').then((m) => [m.aclLs, m.aclAdd, m.aclDelete, m.aclExplain])],
  [['import'], () => import('./commands/import-mosquitto.ts').then((m) => [m.importMosquitto])],
  [['quota'], () => import('./commands/quota.ts').then((m) => [m.quotaLs, m.quotaSet])],
  [['archive status'], () => import('./commands/archive-status.ts').then((m) => [m.archiveStatus])],
  [['archive ls', 'archive cat'], () => import('./commands/archive.ts').then((m) => [m.archiveLs, m.archiveCat])],
  [['archive verify'], () => import('./commands/archive-verify.ts').then((m) => [m.archiveVerify])],
  [['archive restore'], () => import('./commands/archive-restore.ts').then((m) => [m.archiveRestore])],
  [['snapshot'], () => import('./commands/snapshot.ts').then((m) => m.snapshotCommands)],
  [['pub'], () => import('./commands/pub.ts').then((m) => [m.pub])],
  [['sub'], () => import('./commands/sub.ts').then((m) => [m.sub])],
  [['later'], () => import('./commands/later.ts').then((m) => [m.laterAdd, m.laterLs, m.laterCancel])],
  [['explain'], () => import('./commands/explain.ts').then((m) => [m.explain])],
  [['completion', 'man', 'systemd'], () => import('./commands/setup.ts').then((m) => m.setupCommands(allCommands))],
];
