/** Small collections, limits and retries. Not public API. */

export { FirstKeys } from '../first-keys.ts';
export { EMPTY_MAP, EMPTY_SET, type LazyMap, type LazySet, withEntry, withMember } from '../lazy-collections.ts';
export { capMessageBytes, requestedMessageBytes } from '../requested-message-limit.ts';
export { retryUntil, ShardOutage } from '../retry-until.ts';
