/**
 * Releases up to 0.1.3 know no format number. They list features in their node rows and join requests, and refuse a
 * Meta whose row `cluster/features` names one that they lack.
 */
import { rowCodec } from '../../meta/row.ts';

/** Release 0.1.3 refuses to use a feature while a node does not list it, and stops such a node if it is in use. */
export const FORMAT_1_FEATURES: readonly string[] = [
  'added-engines',
  'amqp-consistent-hash',
  'amqp-default-queue-type',
  'amqp-limits',
  'amqp-permissions',
  'amqp-policies',
  'amqp-separate-topics',
  'archive-tiers',
  'archive-within',
  'consumer-protocol',
  'direct-writes',
  'disposable',
  'kept-segments',
  'large-queues',
  'machines',
  'mirrors',
  'mqtt-only-rules',
  'mqtt-presence',
  'numbered-generations',
  'password-hashes',
  'qos2-copies',
  'queue-rules',
  'reader-holds',
  'rule-exclusions',
  'split-values',
  'standard-manifests',
  'stream-shards',
  'table-schemas',
  'tables',
  'trims-in-place',
];

/** The format that a node row or a join request announces: 1 for release 0.1.3, and 0 for the ones before it. */
export function announcedFormat({
  format,
  features,
}: {
  readonly format?: unknown;
  readonly features?: unknown;
}): number {
  // in a protobuf message, an absent number is 0
  if (typeof format === 'number' && format > 0) return format;
  return Array.isArray(features) && FORMAT_1_FEATURES.every((name) => features.includes(name)) ? 1 : 0;
}

/** The rows at which these releases refuse to start. They are committed together with any higher format. */
export const FORMAT_1_BARRIER: readonly { readonly key: string; readonly value: Uint8Array }[] = [
  { key: 'cluster/features', value: rowCodec<object>('F', 1, (json) => json).encode({ 'format-2': '0.1.4' }) },
  // a633bc55 does not read that list, but stops at an engine's row of version 2 with an error that quotes the key
  {
    key: 'cluster/engines/this-cluster-uses-features-of-a-later-release',
    value: rowCodec<object>('E', 2, (json) => json).encode({}),
  },
];
