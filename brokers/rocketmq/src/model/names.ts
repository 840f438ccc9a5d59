/**
 * RocketMQ names allow `%` and `|` but no dots, while our topic names allow dots. So `%` maps to a dot and `|` to
 * `.-.`: `%DLQ%g` is the topic `.DLQ.g`.
 */
import { RocketError } from '../errors.ts';

const RETRY_PREFIX = '%RETRY%';
export const DLQ_PREFIX = '%DLQ%';
const TOPIC_PATTERN = /^[\w.-]{1,249}$/;
const PLAIN_NAME_PATTERN = /^[\w-]+$/;

/**
 * Converts a RocketMQ name to a topic name. Dots are accepted from clients that can send them.
 * @throws TOPIC_INVALID
 */
export function topicNameOf(name: string): string {
  const stored = toTopicName(name);
  if (stored !== undefined) return stored;
  throw new RocketError(
    'TOPIC_INVALID',
    `${quoted(name)} is not a valid topic name: use up to 249 letters, digits, "_", "-", "%" and "|", but not "%-%"`,
  );
}

export function rocketNameOf(topic: string): string {
  return topic.replaceAll('.-.', '|').replaceAll('.', '%');
}

/** @throws GROUP_INVALID */
export function checkGroup(group: string): void {
  // a group name with a dot would share its retry topic with another group
  if (/^[^.]+$/.test(group) && toTopicName(retryTopicOf(group)) !== undefined) return;
  throw new RocketError(
    'GROUP_INVALID',
    `${quoted(group)} is not a valid group name: use up to 242 letters, digits, "_", "-", "%" and "|", but not "%-%"`,
  );
}

export function retryTopicOf(group: string): string {
  return RETRY_PREFIX + group;
}

export function deadLetterTopicOf(group: string): string {
  return DLQ_PREFIX + group;
}

/** The group whose retry topic has this RocketMQ name. */
export function groupOfRetryTopic(name: string): string | undefined {
  return name.startsWith(RETRY_PREFIX) && name !== RETRY_PREFIX && !name.includes('.')
    ? name.slice(RETRY_PREFIX.length)
    : undefined;
}

export function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 300));
}

/** Undefined if the name is invalid. */
export function toTopicName(name: string): string | undefined {
  if (name.length > 249) return undefined;
  if (PLAIN_NAME_PATTERN.test(name)) return name;
  const stored = name.replaceAll('%', '.').replaceAll('|', '.-.');
  if (!TOPIC_PATTERN.test(stored) || stored === '.' || stored === '..') return undefined;
  // two names must not map to the same topic
  return stored === name || rocketNameOf(stored) === name.replaceAll('.', '%') ? stored : undefined;
}
