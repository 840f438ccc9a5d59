import { isDeepStrictEqual } from 'node:util';
import type { Notice } from '../engine/status.ts';
import type { Cluster } from '../membership/cluster.ts';
import { supports } from '../membership/features.ts';
import { getTopicHold, isStreamTopic } from '../settings/hold.ts';
import { queueOfSeparateTopic, SEPARATE_QUEUE_PREFIX } from '../settings/separate-queues.ts';
import { defaultsOf, globMatches, ruleOf } from '../settings/settings.ts';
import { listOfTopics } from './policy-risks.ts';
import type { TopicTable } from './table.ts';

/** Reports the settings that do not reach an AMQP queue in its separate topic, and what older nodes miss. */
export function separateQueueWarnings(table: TopicTable, cluster: Cluster | undefined): Notice[] {
  const { rules, defaults } = table.policy;
  const older = [...(cluster?.nodes() ?? [])].find(([, row]) => row.state === 'up' && !supports(row, 'queue-rules'));
  /** The remedy, by dead-letter topic. */
  const bypassed = new Map<string, string>();
  const rightsOn = (topic: string): string => (table.get(topic) ? 'read,write,create,alter-configs' : 'read,write');
  const isQueue = (topic: string): boolean => getTopicHold(table.get(topic)?.topic ?? {}) !== undefined;
  const differing: string[] = [];
  for (const { name, overrides } of table.rows()) {
    // dead letters are not redirected, or anyone who may declare a queue of that name could read them
    const target = table.get(name)?.topic.settings.deadLetterTopic;
    const queue = target && queueOfSeparateTopic(target);
    if (target !== undefined && target !== name && isQueue(SEPARATE_QUEUE_PREFIX + target))
      bypassed.set(
        target,
        `${SEPARATE_QUEUE_PREFIX}${target}. Or give its users ${rightsOn(target)} on the topic ${target}, then drain, delete and declare the queue again`,
      );
    else if (queue && queue !== name && isQueue(queue) && !isQueue(target)) bypassed.set(target, queue);
    if (older === undefined || !name.startsWith(SEPARATE_QUEUE_PREFIX)) continue;
    const olderRule = rules.find(({ match }) => globMatches(match, name));
    const applied = [ruleOf(name, overrides, rules), defaultsOf(name, overrides, table.policy)];
    if (!isDeepStrictEqual(applied, [olderRule, defaults])) differing.push(name);
  }
  const warnings = [...bypassed].map(
    ([topic, remedy]): Notice => ({
      code: 'DEAD_LETTERS_BYPASS_QUEUE',
      where: 'topic rules',
      detail: `the AMQP queue ${queueOfSeparateTopic(topic) ?? topic} does not get the dead letters that go to the topic ${topic}. If its consumers should read them, set deadLetterTopic: ${remedy}`,
    }),
  );
  warnings.push(...streamWarnings(table, cluster));
  if (differing.length === 0) return warnings;
  const detail = `it runs an older release, which does not apply the rule for a queue's name to these topics: ${listOfTopics(differing)}. Upgrade it, or add rules for the topics' own names`;
  return [...warnings, { code: 'RULES_DIFFER', where: `node ${older?.[0]}`, detail }];
}

function streamWarnings(table: TopicTable, cluster: Cluster | undefined): Notice[] {
  const older = [...(cluster?.nodes() ?? [])].find(([, row]) => row.state === 'up' && !supports(row, 'stream-shards'));
  const streams = [...(older === undefined ? [] : table.rows())]
    .filter(({ name, shards }) => shards > 1 && isStreamTopic(table.get(name)?.topic ?? {}))
    .map(({ name }) => name);
  const detail = `it runs an older release, whose AMQP consumers get only shard 0 of these streams: ${listOfTopics(streams)}`;
  return streams.length === 0 ? [] : [{ code: 'STREAM_SHARDS_MISSED', where: `node ${older?.[0]}`, detail }];
}
