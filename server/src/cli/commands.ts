import { type CommandEntry, featureCommands } from '../features/registry.ts';
import type { Command } from './command.ts';

/** Loads only the commands that the words may name. Loading all of them takes longer than most commands run. */
export function commandsMatching(words: readonly string[]): Promise<Command[]> {
  const matches = (prefix: string): boolean => prefix.split(' ').every((word, at) => words[at] === word);
  return loadEntries(ENTRIES.filter(([prefixes]) => prefixes.some(matches)));
}

/** In the order shown by `--help`. */
export function allCommands(): Promise<Command[]> {
  return loadEntries(ENTRIES);
}

async function loadEntries(entries: readonly CommandEntry[]): Promise<Command[]> {
  return (await Promise.all(entries.map(([, load]) => load()))).flat();
}

const cluster = featureCommands.findIndex(([prefixes]) => prefixes.includes('cluster'));

const ENTRIES: readonly CommandEntry[] = [
  [['start'], () => import('./commands/start.ts').then((m) => [m.start])],
  [['demo'], () => import('./commands/demo.ts').then((m) => [m.demo])],
  [['status'], () => import('./commands/status.ts').then((m) => [m.status])],
  [['check'], () => import('./commands/check.ts').then((m) => [m.check])],
  [
    ['config'],
    () => import('./commands/config.ts').then((m) => [m.configPrint, m.configSchema, m.configInit, m.configCheck]),
  ],
  ...featureCommands.slice(0, cluster),
  // these start a node, which loads the features, so they cannot be part of one
  [['cluster'], () => import('./commands/cluster-begin.ts').then((m) => [m.clusterInit, m.clusterJoin])],
  ...featureCommands.slice(cluster),
  [['explain'], () => import('./commands/explain.ts').then((m) => [m.explain])],
  [['completion', 'man', 'systemd'], () => import('./commands/setup.ts').then((m) => m.setupCommands(allCommands))],
];
