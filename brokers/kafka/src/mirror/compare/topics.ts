/** Compares which topics the two sides have, and their settings. */
import { DERIVED_PREFIX } from '@robustmq/broker-common/internal/topics';
import type { Topic } from '@robustmq/core';
import { selects } from '@robustmq/core/internal/mirror';
import { getTopicHold, queueOfSeparateTopic, SEPARATE_QUEUE_PREFIX } from '@robustmq/core/internal/settings';
import { ERRORS } from '../../error-codes.ts';
import type { MirrorContext } from '../context.ts';
import { CannotFollow, reasonOf } from '../errors.ts';
import type { Finding } from '../findings.ts';
import type { Source } from '../source.ts';
import { ASSUMED_QUEUE_ID } from '../source-details.ts';
import type { SourceView } from '../source-view.ts';
import { settingsNotTaken } from '../topic-settings.ts';

/** These say nothing about the records. */
const UNDECIDED_STOPS = ['other-cluster', 'restored'];

/** What the patterns select at the source, and what was copied from it. */
export function topicsOfSource({ storage }: MirrorContext, name: string, source: Source | undefined): string[] {
  const selected = [...(source?.view?.topics ?? [])].flatMap(([topic, { isInternal }]) =>
    !isInternal && selects(source?.config.topics ?? [], topic) ? topic : [],
  );
  const copied = [...storage.topics()].filter(({ mirror, promoted }) => (mirror ?? promoted)?.source === name);
  return [...new Set([...selected, ...copied.map((topic) => topic.name)])].sort();
}

/** Kafka lists only the topics that a user may describe, but refuses a request by name even for an absent one. */
export async function checkPatterns(source: Source, view: SourceView): Promise<Finding[]> {
  const { client, config, notCopied } = source;
  const patterns = config.topics.filter((pattern) => !pattern.startsWith('!'));
  const exampleOf = (pattern: string): string => pattern.replaceAll('*', 'any-name').replaceAll('?', '_');
  await notCopied.round(view);
  const hasQueues = notCopied.list().some((what) => what.includes('AMQP'));
  const ofQueues = hasQueues ? patterns.map((pattern) => SEPARATE_QUEUE_PREFIX + pattern) : [];
  const hidden = hasQueues ? await notCopied.stateIn(view, SEPARATE_QUEUE_PREFIX, [...config.topics]) : undefined;
  const mayLeaveRenamed = hasQueues && !hidden && !patterns.some((one) => one === '*' || one === 'amqp-*');
  const { topics } = await client.metadata([...new Set([...patterns, ...ofQueues].map(exampleOf))]);
  const denied = topics.filter(({ errorCode }) => errorCode === ERRORS.TOPIC_AUTHORIZATION_FAILED);
  const isDenied = (pattern: string): boolean => denied.some(({ name }) => name === exampleOf(pattern));
  return patterns.flatMap((pattern): Finding[] => {
    if (isDenied(pattern)) {
      const message = `the source may hide topics that match "${pattern}" from the mirror's user. Give that user Describe on all of them, or name the topics in the command`;
      return [{ check: 'topics', kind: 'unknown', message }];
    }
    const [hasMessages, isRenamed] = hidden?.get(pattern) ?? [];
    const remedy = `give the mirror's user Read and DescribeConfigs on ${isRenamed ? "its topic, and add that topic to the source's topics. The topic's name begins with amqp-, and has a hash if the queue's name is long or has special characters" : SEPARATE_QUEUE_PREFIX + pattern}`;
    const refusal = `the source hides an AMQP queue that matches "${pattern}" and has messages, which are not copied. Drain the queue, or ${remedy}`;
    if (hasMessages) return [{ check: 'topics', kind: 'different', message: refusal }];
    const warning = `an AMQP queue that matches "${pattern}" is not mirrored, so any messages that it has or receives stay at the source. To copy it, ${remedy}`;
    if (hidden?.has(pattern)) return [{ check: 'topics', kind: 'note', isUnchecked: true, message: warning }];
    if (isDenied(SEPARATE_QUEUE_PREFIX + pattern) && !pattern.startsWith(DERIVED_PREFIX)) {
      const message = `the source may hide AMQP queues that match "${pattern}"${hidden ? '' : ', and the mirror could not tell whether messages are left in them'}. To copy them, ${remedy}`;
      return [{ check: 'topics', kind: 'note', message, ...(!hidden && { isUnchecked: true }) }];
    }
    if (mayLeaveRenamed && /[*?]/.test(pattern) && !pattern.startsWith(DERIVED_PREFIX)) {
      const message = `the mirror could not tell whether "${pattern}" matches an AMQP queue whose name is long or has special characters. Such a queue is mirrored only if you add its topic, whose name begins with amqp-, to the source's topics`;
      return [{ check: 'topics', kind: 'note', isUnchecked: true, message }];
    }
    if ([...view.topics.keys()].some((name) => selects([pattern], name))) return [];
    return [{ check: 'topics', kind: 'note', message: `no topic matches "${pattern}"` }];
  });
}

/** Why the topic's partitions cannot be compared, if so. Call it after `Discovery.check`. */
export async function compareTopic(
  source: Source,
  view: SourceView,
  name: string,
  topic: Topic | undefined,
): Promise<Finding | undefined> {
  const found = (kind: Finding['kind'], message: string): Finding => ({ check: 'topics', kind, topic: name, message });
  const stopped = ({ cause, message }: { readonly cause: string; readonly message: string }): Finding =>
    found(UNDECIDED_STOPS.includes(cause) ? 'unknown' : 'different', `the mirror has stopped: ${message}`);
  const why = source.discovery.topics.get(name)?.error ?? 'repeat the command';
  if (topic?.mirror?.source !== source.config.name)
    return view.topics.has(name)
      ? found('different', `it is not mirrored: ${why}`)
      : found('unknown', 'the source shows no such topic, and it is not a mirror');
  if (topic.mirror.stop !== undefined) return stopped(topic.mirror.stop);
  try {
    const { length } = view.originOf(topic).partitions;
    return length === topic.shards
      ? undefined
      : found('different', `it has ${length} partitions at the source, but ${topic.shards} here: ${why}`);
  } catch (error) {
    if (error instanceof CannotFollow) return stopped(error);
    const asked = await source.client.metadata([name]).catch(() => undefined);
    if (asked?.topics[0]?.errorCode !== ERRORS.UNKNOWN_TOPIC_OR_PARTITION) return found('unknown', reasonOf(error));
    return found('different', 'the source has deleted it. Delete it here too, or promote it by force');
  }
}

/** An inferred queue's topic is not marked as a queue's own, which would open it to every RabbitMQ permission. */
export function inferredQueueNote(topic: Topic): Finding[] {
  const queue = queueOfSeparateTopic(topic.name);
  const also = queue === undefined ? '' : `, and the same for the topic ${queue}`;
  const message = `the mirror could not tell whether an AMQP queue created it, so RabbitMQ permissions alone do not cover it here. For each user of such a queue, run: robust-server acl add allow USER create,read,write topic ${topic.name}${also}`;
  const isInferred = getTopicHold(topic)?.id === ASSUMED_QUEUE_ID;
  return isInferred ? [{ check: 'settings', kind: 'note', isUnchecked: true, topic: topic.name, message }] : [];
}

export function compareSettings({ discovery }: Source, topic: Topic): Finding[] {
  const about = { check: 'settings', topic: topic.name } as const;
  const discovered = discovery.topics.get(topic.name);
  if (discovered === undefined || discovered.error !== undefined)
    return [
      {
        ...about,
        kind: 'unknown',
        message: `its settings are not up to date: ${discovered?.error ?? 'repeat the command'}`,
      },
    ];
  return settingsNotTaken(discovered.configs, topic).map(({ name, value, reason, isDifference }) => ({
    ...about,
    kind: isDifference ? 'different' : 'note',
    message: `${name}=${value} is not taken over: ${reason}${isDifference ? '. To accept that, set it here with topic alter or a topic rule' : ''}`,
  }));
}
