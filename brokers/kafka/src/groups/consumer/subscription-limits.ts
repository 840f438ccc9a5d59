/** A member's limits keep its row within one batch of `__groups`. A group's limits bound the work of an assignment. */
import { SEPARATOR } from '@robustmq/broker-common/internal/state';

export const MAX_TOPICS = 2500;
export const MAX_PARTITIONS = 40_000;
const MAX_NAMES_BYTES = 128 * 1024;
const MAX_PROTOCOLS = 16;
export const MAX_ID_LENGTH = 300;
export const MAX_GROUP_PARTITIONS = 200_000;
/** A topic counts once for each distinct subscription that covers it. */
export const MAX_GROUP_TOPICS = 250_000;
export const GROUP_TOO_LARGE: string = `a group can read ${MAX_GROUP_PARTITIONS} partitions, and its distinct subscriptions can total ${MAX_GROUP_TOPICS} topics: split the group`;

/** For member, instance and rack ids. */
export function areValidIds(...ids: readonly (string | null)[]): boolean {
  return ids.every((id) => id === null || (id !== '' && id.length <= MAX_ID_LENGTH && !id.includes(SEPARATOR)));
}

/** For the assignment strategies that a classic member lists. */
export function areValidProtocols(names: readonly string[]): boolean {
  return names.length <= MAX_PROTOCOLS && areValidIds(...names);
}

export function subscriptionProblem(names: readonly string[]): string | undefined {
  const length = names.reduce((sum, name) => sum + name.length, 0);
  const fits = length <= MAX_NAMES_BYTES && Buffer.byteLength(JSON.stringify(names)) <= MAX_NAMES_BYTES;
  if (names.length <= MAX_TOPICS && fits) return undefined;
  return `a member can subscribe to at most ${MAX_TOPICS} topics, whose names total at most ${MAX_NAMES_BYTES} bytes`;
}

export function topicsProblem(topics: readonly { readonly partitions: number }[]): string | undefined {
  const partitions = topics.reduce((sum, topic) => sum + topic.partitions, 0);
  if (topics.length <= MAX_TOPICS && partitions <= MAX_PARTITIONS) return undefined;
  return `the subscription covers ${topics.length} topics with ${partitions} partitions, and the limits are ${MAX_TOPICS} and ${MAX_PARTITIONS}: narrow it, or use group.protocol=classic`;
}
