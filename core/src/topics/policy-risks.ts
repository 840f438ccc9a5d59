/**
 * Rules and defaults also apply to existing topics. This finds policy changes that would make such a topic lose records
 * or durability as a side effect.
 */

import type { EngineInstance } from '../engine/instance.ts';
import { RobustError } from '../runtime/errors.ts';
import { deletingChanges } from '../settings/deletes-more.ts';
import {
  DEFAULT_DELETE_RETENTION_MS,
  DEFAULT_SEGMENT_BYTES,
  DEFAULT_SEGMENT_MS,
  policyFor,
  type TopicPolicy,
} from '../settings/policy.ts';
import { valueAt } from '../settings/settings.ts';
import { BUILT_IN_RETENTION_MS } from '../settings/written-retention.ts';
import type { Topic } from '../topic.ts';
import { type TopicRow, topicOf } from './table.ts';
import { weakerStorage } from './validate.ts';

/** The maximum number of topics listed in a message. */
const MAX_LISTED_TOPICS = 5;
/** The built-in values that can delete more than another value. The other limits are off unless they are written. */
const BUILT_IN: Readonly<Record<string, unknown>> = {
  'retention.ms': BUILT_IN_RETENTION_MS,
  cleanup: 'delete',
  minCompactionLagMs: 0,
  deleteRetentionMs: DEFAULT_DELETE_RETENTION_MS,
  'segment.bytes': DEFAULT_SEGMENT_BYTES,
  'segment.ms': DEFAULT_SEGMENT_MS,
};
const RELOAD_HINT =
  'Correct the rules, or change these topics first with `robust-server topic alter`. To apply the rules as they are, pass --accept-data-loss to `cluster rules --apply` in a cluster, or to `start` on a single node';

export interface PolicyRisk {
  readonly topic: Topic;
  /** The topic's name, and what would change. */
  readonly text: string;
}

export function policyRisks(
  rows: Iterable<TopicRow>,
  change: { readonly from: TopicPolicy; readonly to: TopicPolicy },
  engines: ReadonlyMap<string, EngineInstance>,
): PolicyRisk[] {
  const risks: PolicyRisk[] = [];
  const [from, to] = [policyFor(change.from, engines), policyFor(change.to, engines)];
  for (const row of rows) {
    const [before, after] = [topicOf(row, from), topicOf(row, to)];
    const risk = weakerStorage(before.settings, after.settings, engines) ?? lostProtection(before, after);
    if (risk !== undefined) risks.push({ topic: before, text: `${row.name} (${risk})` });
  }
  return risks;
}

/** @throws RULES_RISK_DATA if there are any */
export function refuseRisks(risks: readonly PolicyRisk[], hint: string = RELOAD_HINT): void {
  if (risks.length === 0) return;
  const topics = listOfTopics(risks.map(({ text }) => text));
  throw new RobustError('RULES_RISK_DATA', `the new rules put records of existing topics at risk: ${topics}`, { hint });
}

export function listOfTopics(topics: readonly string[]): string {
  const more = topics.length > MAX_LISTED_TOPICS ? ` and ${topics.length - MAX_LISTED_TOPICS} more` : '';
  return `${topics.slice(0, MAX_LISTED_TOPICS).join(', ')}${more}`;
}

/**
 * Describes how the topic would lose records by falling back to a default. A limit that is written in a rule, or
 * changed in the defaults, counts as intentional. A limit that applies only because a rule or a default was removed,
 * or a rule is no longer the first match, does not.
 */
function lostProtection(before: Topic, after: Topic): string | undefined {
  // a mirror's defaults are the settings of its source
  const isDefault = ({ origins, mirror }: Topic, path: string): boolean =>
    origins[path] === 'default' || valueAt(mirror?.taken, path) !== undefined;
  const isBuiltIn = (path: string): boolean =>
    after.origins[path] === 'default' && valueAt(after.settings, path) === BUILT_IN[path];
  const fellBack = (path: string): boolean => isBuiltIn(path) || (!isDefault(before, path) && isDefault(after, path));
  // a rule that turns a table off leaves its rows in the store
  const path = deletingChanges(before, after)
    .map(({ setting }) => setting)
    .find((setting) => setting !== 'table.to' && fellBack(setting));
  if (path === undefined) return undefined;
  const [from, to] = [before, after].map(({ settings }) => valueAt(settings, path) ?? -1);
  const origin = before.origins[path] === 'default' ? 'the defaults' : before.origins[path];
  return `${path} would fall back from ${from} in ${origin} to the default ${to}`;
}
