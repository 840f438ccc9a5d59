/** Describes what an archive or a restore lacks, and how to get it. */

import type { ArchiveManifest, MissingRange, RestoredTopic } from '@robustmq/core/internal/archive';
import type { Config } from '@robustmq/core/internal/config';
import type { ChangedSetting } from '@robustmq/core/internal/settings';
import { roughSize } from '../../../cli/progress.ts';
import { table } from '../../../cli/table.ts';
import type { SavedEngines } from '../../engines/rows.ts';

/** Records that were appended to a store after its manifest, and that a restore therefore cannot place. */
export interface LateAppends {
  readonly instance: string;
  readonly bytes: number;
}

const MAX_RANGES = 100;
const MAX_NAMED_TOPICS = 5;

export function additionsText(additions: ArchiveManifest['additions']): string {
  if (additions === undefined) return '';
  return `, with additions up to number ${additions.number} of ${new Date(additions.writtenAt).toISOString()}`;
}

export function missingText(ranges: readonly MissingRange[], late: readonly LateAppends[] = []): string {
  const rows = ranges
    .slice(0, MAX_RANGES)
    .map((one) => [one.topic, one.shard, one.base, one.unsealedIn === undefined ? one.end : 'unknown', sourceOf(one)]);
  const header = ['TOPIC', 'SHARD', 'BASE', 'END', 'WHERE TO LOOK'];
  return [
    ranges.length > 0 ? `These records are missing:\n${table(header, rows)}` : '',
    ranges.length > MAX_RANGES ? `and ${ranges.length - MAX_RANGES} more ranges\n` : '',
    ...late.map(
      ({ instance, bytes }) =>
        `Records that were appended to ${instance} after its manifest are missing (${roughSize(bytes)}). They may belong to any topic with that engine.\n`,
    ),
  ].join('');
}

/** Applies only before the restore, which locks the old cluster out of its stores. */
export function unsealedAdvice(ranges: readonly MissingRange[], late: readonly LateAppends[]): string {
  if (late.length === 0 && ranges.every(({ unsealedIn }) => unsealedIn === undefined)) return '';
  return 'The write-ahead objects of these records are missing, damaged or without an index. If the old cluster can still run, stop it cleanly, which seals them. Otherwise a snapshot may have them.\n';
}

function sourceOf({ lostFrom, unsealedIn }: MissingRange): string {
  if (unsealedIn !== undefined) return `an open segment in ${unsealedIn}`;
  if (lostFrom === undefined)
    return 'a disk of the old cluster, a skipped store, a snapshot or a backup of write-ahead objects';
  return `an earlier version or a backup of ${lostFrom.object} in ${lostFrom.instance}`;
}

export function transactionsText(topics: readonly RestoredTopic[], unchecked: readonly string[] = []): string {
  const shards = topics.flatMap(({ name, shards }) => shards.map((shard) => ({ name, ...shard })));
  const hidden = shards.flatMap(({ name, shard, hiddenFrom: from }) =>
    from === undefined ? [] : [[name, shard, from]],
  );
  const unverified = shards.flatMap(({ name, shard, unverified: one }) =>
    one ? [[name, shard, one.base, one.end]] : [],
  );
  return [
    hidden.length > 0
      ? `Kafka transactions that were archived only in part are hidden, and so are the later ones of their producers. Read them with isolation.level=read_uncommitted:\n${table(['TOPIC', 'SHARD', 'HIDDEN FROM'], hidden)}`
      : '',
    unverified.length > 0
      ? `Kafka transactions at these offsets are visible, but may be incomplete. Compare them with their source:\n${table(['TOPIC', 'SHARD', 'BASE', 'END'], unverified)}`
      : '',
    ...unchecked.map(
      (id) => `Segment ${id} cannot be read, so its transactions were not checked. Run: archive verify\n`,
    ),
    'A Kafka transaction may also lack its records in a topic that had no archive when it was committed.\n',
  ].join('');
}

/** Has one row for all topics with the same change. */
export function changedText(
  topics: readonly { readonly name: string; readonly changed?: readonly ChangedSetting[] }[],
): string {
  const changes = new Map<string, { cells: string[]; names: string[] }>();
  for (const { name, changed = [] } of topics)
    for (const { setting, was, now } of changed) {
      const cells = [setting, valueText(was), valueText(now)];
      const change = changes.get(cells.join()) ?? { cells, names: [] };
      change.names.push(name);
      changes.set(cells.join(), change);
    }
  if (changes.size === 0) return '';
  const rows = [...changes.values()].map(({ cells, names }) => {
    const more = names.length > MAX_NAMED_TOPICS ? ` and ${names.length - MAX_NAMED_TOPICS} more` : '';
    return [...cells, names.slice(0, MAX_NAMED_TOPICS).join(', ') + more];
  });
  return [
    'These settings changed, because the engine instances that they need are not available under their former names:\n',
    table(['SETTING', 'WAS', 'NOW', 'TOPICS'], rows),
    'To get them back, configure or add the instances, then set the former values with `topic alter`.\n',
  ].join('');
}

/** The commands that repeat the old cluster's `engines add` and `engines default`, unless the file has that effect. */
export function engineCommands({ instances, defaultEngine }: SavedEngines, { engines, policy }: Config): string[] {
  const commands = instances
    .filter(({ name }) => !engines.some((engine) => engine.name === name))
    .map(({ name, use, template, settings }) => {
      const sets = Object.entries(settings).flatMap(([key, value]) => ['--set', `${key}=${JSON.stringify(value)}`]);
      return ['add', name, '--use', use, '--template', template, ...sets];
    });
  if (typeof defaultEngine === 'string' && defaultEngine !== policy.defaults.engine)
    commands.push(['default', defaultEngine]);
  return commands.map((words) => `robust-server engines ${words.map(shellWord).join(' ')}`);
}

function shellWord(word: string): string {
  return /^[\w.=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

function valueText(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value ?? null);
}
