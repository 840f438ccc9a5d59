/**
 * Releases 0.1.2 and 0.1.3 chose the rule and the subjects of a queue's separate topic in another way. The first start
 * on their data checks that the same rules still give each such topic the same settings.
 */

import { sharedPolicyIn } from '../../cluster/shared-policy.ts';
import { rowCodec } from '../../meta/row.ts';
import { RobustError } from '../../runtime/errors.ts';
import { policyFor, type TopicPolicy, type TopicRule } from '../../settings/policy.ts';
import { QUEUE_NAME_ANNOTATION, queueOfSeparateTopic, SEPARATE_QUEUE_PREFIX } from '../../settings/separate-queues.ts';
import { globMatches, valueAt, withNameInSubjects } from '../../settings/settings.ts';
import type { ShardEnvironment } from '../../shard/environment.ts';
import type { TopicOverrides } from '../../topic.ts';
import { listOfTopics } from '../../topics/policy-risks.ts';
import { recordedPolicies } from '../../topics/recorded-rules.ts';
import { type TopicRow, type TopicTable, topicOf } from '../../topics/table.ts';

/** This row exists once a start has passed the check. */
export const QUEUE_RULES_CHECKED_KEY = 'cluster/queue-rules-checked';
const codec = rowCodec('Y', 1, () => ({}));
const HINT =
  "A queue's topic takes the first rule that matches its own name or the queue's, and %t is the queue's name. Put a rule with the topic's name and its previous settings first, and write its subjects without %t. In a cluster, apply it on the previous release, with `cluster rules --apply`. `robust-server start --accept-data-loss` accepts the new settings";

type Environment = Pick<ShardEnvironment, 'meta' | 'engines' | 'random' | 'logger'>;

/** @throws RULES_RISK_DATA */
export async function checkQueueRules(environment: Environment, table: TopicTable, isAccepted: boolean): Promise<void> {
  const { meta, random, logger } = environment;
  if ((await meta.get(QUEUE_RULES_CHECKED_KEY)) !== undefined) return;
  const changes = isAccepted ? [] : await changedTopics(environment, table);
  if (changes.length > 0) {
    const message = `the rules would change the settings of existing queues: ${listOfTopics(changes)}`;
    throw new RobustError('RULES_RISK_DATA', message, { hint: HINT });
  }
  // a node must start even if its disk is full
  await meta
    .commit({ id: random.uuid(), puts: [{ key: QUEUE_RULES_CHECKED_KEY, value: codec.encode({}) }] })
    .catch((error: unknown) => logger.debug({ error }, "the next start checks the queues' rules again"));
}

async function changedTopics(environment: Environment, table: TopicTable): Promise<string[]> {
  const shared = await sharedPolicyIn(environment.meta);
  const stored = shared ?? (await recordedPolicies(environment)).at(-1);
  if (stored === undefined) return [];
  const previous = policyFor(stored, environment.engines);
  const next = shared === undefined ? table.policy : previous;
  return [...table.rows()].flatMap((row) => {
    const queue = queueOfSeparateTopic(row.name, row.overrides);
    if (queue === undefined) return [];
    const earlier = asEarlierReleaseApplied(previous, row, queue);
    // what the operator has changed in the configuration is left to the check of every start
    if (firstChange(row, earlier, previous) === undefined) return [];
    const change = firstChange(row, earlier, next);
    return change === undefined ? [] : `${row.name} (${change})`;
  });
}

/** A policy that gives this one topic the settings that it had. */
function asEarlierReleaseApplied(policy: TopicPolicy, { name, overrides }: TopicRow, queue: string): TopicPolicy {
  // topics of release 0.1.2 lack the annotation
  const hasQueueName = overrides.annotations?.[QUEUE_NAME_ANNOTATION] !== undefined;
  const ofTopic = policy.rules.find(({ match }) => globMatches(match, name));
  const ofQueue = policy.rules.find(({ match }) => globMatches(match, queue));
  const followsQueue =
    ofQueue !== undefined &&
    ofTopic?.match.startsWith(SEPARATE_QUEUE_PREFIX) !== true &&
    (!globMatches(ofQueue.match, name) || (ofQueue === ofTopic && hasQueueName));
  const [rule, subjectName]: [TopicRule | undefined, string] = followsQueue ? [ofQueue, queue] : [ofTopic, name];
  return {
    ...policy,
    rules: rule === undefined ? [] : [{ match: name, overrides: withNameInSubjects(rule.overrides, subjectName) }],
    defaults: withNameInSubjects(policy.defaults, hasQueueName ? queue : name),
  };
}

function firstChange(row: TopicRow, from: TopicPolicy, to: TopicPolicy): string | undefined {
  const [before, after] = [topicOf(row, from), topicOf(row, to)];
  const textAt = (settings: TopicOverrides, path: string): string => JSON.stringify(valueAt(settings, path)) ?? 'none';
  const path = Object.keys(before.origins).find((one) => textAt(before.settings, one) !== textAt(after.settings, one));
  return path && `${path} from ${textAt(before.settings, path)} to ${textAt(after.settings, path)}`;
}
