/**
 * Rules and defaults also apply to existing topics. This finds policy changes that would make such a topic lose records
 * or durability as a side effect.
 */

import type { EngineInstance } from '../engine/instance.ts';
import { RobustError, StorageError } from '../runtime/errors.ts';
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
import { forbiddenSetting } from './protection.ts';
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
const PROTECTED_HINT =
  'Keep the previous rules until the protection is off: `robust-server topic alter TOPIC --protected false`, or `protected: false` in a change of its own. --accept-data-loss does not override it';

export interface PolicyRisk {
  readonly topic: Topic;
  /** The topic's name, and what would change. */
  readonly text: string;
  /** The topic's protection forbids the change, so it cannot be accepted. */
  readonly isForbidden: boolean;
}

/** @param acceptsLoss leaves out the risks that an operator can accept */
export function policyRisks(
  rows: Iterable<TopicRow>,
  change: { readonly from: TopicPolicy; readonly to: TopicPolicy },
  engines: ReadonlyMap<string, EngineInstance>,
  acceptsLoss: boolean,
): PolicyRisk[] {
  const risks: PolicyRisk[] = [];
  const [from, to] = [policyFor(change.from, engines), policyFor(change.to, engines)];
  for (const row of rows) {
    const [before, after] = [topicOf(row, from), topicOf(row, to)];
    const forbidden = forbiddenSetting(before, after, engines);
    if (forbidden === undefined && acceptsLoss) continue;
    const risk = forbidden ?? weakerStorage(before.settings, after.settings, engines) ?? riskyFallback(before, after);
    if (risk !== undefined)
      risks.push({ topic: before, text: `${row.name} (${risk})`, isForbidden: forbidden !== undefined });
  }
  return risks;
}

/** @throws TOPIC_PROTECTED, RULES_RISK_DATA if there are any */
export function refuseRisks(risks: readonly PolicyRisk[], hint: string = RELOAD_HINT): void {
  if (risks.length === 0) return;
  const forbidden = listOfTopics(risks.filter(({ isForbidden }) => isForbidden).map(({ text }) => text));
  if (forbidden !== '')
    throw new StorageError('TOPIC_PROTECTED', `the new rules would delete records of protected topics: ${forbidden}`, {
      hint: PROTECTED_HINT,
    });
  const topics = listOfTopics(risks.map(({ text }) => text));
  throw new RobustError('RULES_RISK_DATA', `the new rules put records of existing topics at risk: ${topics}`, { hint });
}

export function listOfTopics(topics: readonly string[]): string {
  const more = topics.length > MAX_LISTED_TOPICS ? ` and ${topics.length - MAX_LISTED_TOPICS} more` : '';
  return `${topics.slice(0, MAX_LISTED_TOPICS).join(', ')}${more}`;
}

/**
 * Describes how the topic would lose records or its protection by falling back to a default. A limit that is written in
 * a rule, or changed in the defaults, counts as intentional. A limit that applies only because a rule or a default was
 * removed, or a rule is no longer the first match, does not.
 */
function riskyFallback(before: Topic, after: Topic): string | undefined {
  // a mirror's defaults are the settings of its source
  const isDefault = ({ origins, mirror }: Topic, path: string): boolean =>
    origins[path] === 'default' || valueAt(mirror?.taken, path) !== undefined;
  const isBuiltIn = (path: string): boolean =>
    after.origins[path] === 'default' && valueAt(after.settings, path) === BUILT_IN[path];
  const fellBack = (path: string): boolean => isBuiltIn(path) || (!isDefault(before, path) && isDefault(after, path));
  if (before.settings.protected === true && after.settings.protected !== true && fellBack('protected'))
    return 'it would no longer be protected; if that is intended, write protected: false';
  // a rule that turns a table off leaves its rows in the store
  const path = deletingChanges(before, after)
    .map(({ setting }) => setting)
    .find((setting) => setting !== 'table.to' && fellBack(setting));
  if (path === undefined) return undefined;
  const [from, to] = [before, after].map(({ settings }) => valueAt(settings, path) ?? -1);
  const origin = before.origins[path] === 'default' ? 'the defaults' : before.origins[path];
  return `${path} would fall back from ${from} in ${origin} to the default ${to}`;
}
