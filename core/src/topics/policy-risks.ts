/**
 * Rules and defaults also apply to existing topics. This finds policy changes that would make such a topic lose records
 * or durability as a side effect.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Topic } from '../adapter.ts';
import type { EngineInstance } from '../engine/instance.ts';
import { RobustError } from '../runtime/errors.ts';
import { type HeldSettings, type PolicyWithHolds, policyFor, type TopicPolicy } from '../settings/policy.ts';
import { removalLimits, valueAt } from '../settings/settings.ts';
import { tableSettingsOf } from '../settings/tables/settings.ts';
import { instancesOf } from '../settings/tiers.ts';
import { type TopicRow, topicOf } from './table.ts';
import { weakerStorage } from './validate.ts';

/** The maximum number of topics listed in a message. */
const MAX_LISTED_TOPICS = 5;
/** The settings that say where records are stored. They are valid only in combination. */
const STORAGE_PATHS = ['engine', 'engineSettings', 'archive.to', 'archive.after', 'archive.within', 'archive.tiers'];
const TABLE_PATHS = ['table.to', 'table.every', 'table.retention', 'table.schema'];

/** Adds all that resolving a topic needs to know about the engines. */
export function withEngines(policy: TopicPolicy, engines: ReadonlyMap<string, EngineInstance>): PolicyWithHolds {
  return {
    ...policyFor(policy, engines),
    protectedSettings: (before, after) => settingsToHold(before, after, engines, { isRuleChosen: false }),
  };
}

/** @throws RULES_RISK_DATA */
export function refuseRiskyPolicy(
  rows: Iterable<TopicRow>,
  change: { readonly from: TopicPolicy; readonly to: TopicPolicy },
  engines: ReadonlyMap<string, EngineInstance>,
): void {
  const risks: string[] = [];
  const to = withEngines(change.to, engines);
  for (const row of rows) {
    const [before, after] = [topicOf(row, change.from), topicOf(row, to)];
    const risk = weakerStorage(before.settings, after.settings, engines) ?? lostProtections(before, after)[0]?.text;
    if (risk !== undefined) risks.push(`${row.name} (${risk})`);
  }
  if (risks.length === 0) return;
  throw new RobustError(
    'RULES_RISK_DATA',
    `the new rules put records of existing topics at risk: ${listOfTopics(risks)}`,
    {
      hint: 'Correct the rules, or change these topics first with `robust-server topic alter`. In a cluster, `cluster rules --apply --accept-data-loss` applies the rules as they are',
    },
  );
}

/**
 * The settings that the topic must keep from `before` to avoid the risks that {@link refuseRiskyPolicy} reports. Under
 * a rule that nobody has chosen for it, the topic also keeps a dead-letter topic, archive or table that it would lose.
 */
export function settingsToHold(
  before: Topic,
  after: Topic,
  engines: ReadonlyMap<string, EngineInstance>,
  { isRuleChosen = true }: { readonly isRuleChosen?: boolean } = {},
): HeldSettings {
  const paths = lostProtections(before, after, isRuleChosen).map(({ path }) => path);
  const canStay = instancesOf(before.settings).every((instance) => engines.has(instance));
  const isChanged = (path: string): boolean =>
    !isDeepStrictEqual(valueAt(before.settings, path), valueAt(after.settings, path));
  const loses = (has: (topic: Topic) => unknown): boolean => !isRuleChosen && Boolean(has(before)) && !has(after);
  const losesArchive = loses(({ settings }) => instancesOf(settings).length > 1);
  if (canStay && (losesArchive || weakerStorage(before.settings, after.settings, engines) !== undefined))
    paths.push(...STORAGE_PATHS.filter(isChanged));
  if (canStay && losesArchive && isChanged('archive.keepLocal')) paths.push('archive.keepLocal');
  if (loses(({ settings }) => tableSettingsOf(settings))) paths.push(...TABLE_PATHS.filter(isChanged));
  if (loses(({ settings }) => settings.deadLetterTopic)) paths.push('deadLetterTopic');
  return new Map(paths.map((path) => [path, valueAt(before.settings, path)]));
}

export function listOfTopics(topics: readonly string[]): string {
  const more = topics.length > MAX_LISTED_TOPICS ? ` and ${topics.length - MAX_LISTED_TOPICS} more` : '';
  return `${topics.slice(0, MAX_LISTED_TOPICS).join(', ')}${more}`;
}

interface LostProtection {
  readonly path: string;
  readonly text: string;
}

/**
 * Describes each way in which the topic would lose records by falling back to a default. A limit that is written in a
 * rule, or changed in the defaults, counts as intentional. A limit that applies only because a rule was removed, or is
 * no longer the first match, does not. Nor does a limit of a rule that nobody has chosen for this topic.
 */
function lostProtections(before: Topic, after: Topic, isRuleChosen = true): LostProtection[] {
  // a mirror's defaults are the settings of its source
  const isDefault = ({ origins, mirror }: Topic, path: string): boolean =>
    origins[path] === 'default' || valueAt(mirror?.taken, path) !== undefined;
  const fellBack = (path: string): boolean => !isRuleChosen || (!isDefault(before, path) && isDefault(after, path));
  const lost: LostProtection[] = [];
  const add = (path: string, from: unknown, to: unknown): void => {
    lost.push({ path, text: `${path} would fall back from ${from} in ${before.origins[path]} to the default ${to}` });
  };
  const [was, now] = [before.settings, after.settings];
  for (const path of removalLimits(now)) {
    const [from, to] = [Number(valueAt(was, path) ?? -1), Number(valueAt(now, path) ?? -1)];
    if (fellBack(path) && to >= 0 && (from < 0 || to < from)) add(path, from, to);
  }
  const removesMore = now.cleanup.split(',').some((kind) => !was.cleanup.includes(kind));
  if (fellBack('cleanup') && removesMore) add('cleanup', was.cleanup, now.cleanup);
  return lost;
}
