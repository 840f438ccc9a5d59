import { encodeBatch, type Random } from '@robustmq/core';
import { apis } from '../../src/api/registry.ts';
import { type Fields, type FieldType, fieldOf, inRange } from '../../src/schema/table.ts';
import { makeBatch } from '../support/batch.ts';
import type { Message } from '../support/core-client.ts';

export interface Request {
  readonly apiKey: number;
  readonly version: number;
  readonly message: Message;
}

export const TOPICS: readonly string[] = ['orders', 'payments'];
export const GROUPS: readonly string[] = ['readers', 'writers'];

const CONFIGS = [
  'retention.ms',
  'max.message.bytes',
  'cleanup.policy',
  'segment.bytes',
  'compression.type',
  'x',
  'share.record.lock.duration.ms',
];
const RECORDS = [{ timestamp: 1000, key: Buffer.from('k'), value: Buffer.from('v') }];
const BATCHES = [
  encodeBatch(RECORDS),
  encodeBatch([...RECORDS, ...RECORDS]),
  encodeBatch(RECORDS, { producer: { id: 1, epoch: 0, sequence: 0 } }),
  makeBatch({ records: 3 }),
];

/**
 * Typical values by field name, optionally qualified by the name of its list or API. Other fields get a small number or
 * a placeholder string.
 */
const TYPICAL_VALUES: Readonly<Record<string, readonly unknown[]>> = {
  name: TOPICS,
  topic: TOPICS,
  topicNames: TOPICS,
  resourceName: [...TOPICS, '1', ''],
  groupId: GROUPS,
  groupsNames: GROUPS,
  groups: GROUPS,
  coordinatorKeys: GROUPS,
  key: GROUPS,
  'protocols.name': ['range', 'roundrobin'],
  protocolName: ['range'],
  protocolType: ['consumer'],
  'configs.name': CONFIGS,
  configurationKeys: CONFIGS,
  value: ['1000', '-1', 'compact', 'delete', 'gzip'],
  memberId: [''],
  groupInstanceId: [null, null, 'static-1', 'static-2'],
  transactionalId: [null, null, 'tx'],
  v3AndBelowTransactionalId: ['tx'],
  transactionalIds: ['tx'],
  acks: [-1, 1, 0],
  records: BATCHES.map((batch) => [batch]),
  resourceType: [2, 2, 4, 32],
  keyType: [0],
  sessionTimeoutMs: [50],
  rebalanceTimeoutMs: [50],
  timeoutMs: [100],
  transactionTimeoutMs: [1000],
  maxWaitMs: [0, 0, 1],
  maxBytes: [1_000_000],
  partitionMaxBytes: [1_000_000],
  minBytes: [0, 1],
  timestamp: [-1, -2, -3, 1000],
  numPartitions: [-1, 1, 3],
  replicationFactor: [-1, 1],
  count: [2, 3, 4],
  groupIds: GROUPS,
  topicName: TOPICS,
  subscribedTopicNames: TOPICS,
  'ConsumerGroupHeartbeat.memberId': ['a', 'b'],
  instanceId: [null, null, 'static-1'],
  serverAssignor: [null, 'range', 'uniform'],
  subscribedTopicRegex: [null, null, '', 'ord.*'],
  memberEpoch: [0, 0, 1, -1],
  shareSessionEpoch: [0, 0, 0, 1, -1],
  maxRecords: [1, 500],
  acknowledgeTypes: [0, 1, 2, 3, 4],
  ...Object.fromEntries(['GroupHeartbeat', 'Fetch', 'Acknowledge'].map((api) => [`Share${api}.memberId`, ['a', 'b']])),
  generationId: [0, 1, 2],
  generationIdOrMemberEpoch: [-1, 1],
  currentLeaderEpoch: [-1, 0, 1],
  replicaId: [-1],
};

/** Strings that are meaningful in some fields, for use in other fields. */
const TEXTS = [
  ...TOPICS,
  ...GROUPS,
  ...CONFIGS,
  '',
  '.',
  '__groups',
  'a\0b',
  'é'.repeat(130),
  'x'.repeat(3000),
  'consumer',
];
const EXTREMES = { int8: 2 ** 7, int16: 2 ** 15, int32: 2 ** 31, int64: Number.MAX_SAFE_INTEGER + 1, float64: 2 ** 60 };
const ENTRIES = [...apis.values()];

/**
 * Generates a random request for any API, as a client would send it. `invalidFraction` is the fraction of
 * fields that get an unsuitable value.
 */
export function anyRequest(random: Random, invalidFraction: number, topicIds: readonly string[]): Request {
  const pick = <T>(from: readonly T[]): T => from[Math.floor(random.next() * from.length)] as T;
  const { api, min, max } = pick(ENTRIES);
  const version = min + Math.floor(random.next() * (max - min + 1));

  const struct = (fields: Fields, list: string): Message => {
    const message: Message = {};
    for (const [name, spec] of Object.entries(fields)) {
      const field = fieldOf(spec);
      if (!inRange(version, field.versions)) continue;
      const isNullable = field.nullable !== undefined && inRange(version, field.nullable);
      message[name] = isNullable && random.next() < invalidFraction ? null : anyValue(field.type, name, list);
    }
    return message;
  };

  const anyValue = (type: FieldType, name: string, list: string): unknown => {
    if (Array.isArray(type)) {
      const length = random.next() < invalidFraction ? pick([0, 0, 2, 2, 3, 40]) : 1;
      return Array.from({ length }, () => anyValue(type[0], name, name));
    }
    if (typeof type === 'object') return struct(type as Fields, list);
    const isInvalid = random.next() < invalidFraction;
    const usual = isInvalid
      ? undefined
      : (TYPICAL_VALUES[`${list}.${name}`] ?? TYPICAL_VALUES[`${api.name}.${name}`] ?? TYPICAL_VALUES[name]);
    if (usual !== undefined) return pick(usual);
    switch (type) {
      case 'string':
        return isInvalid ? pick(TEXTS) : 'some text';
      case 'uint16':
        return pick([0, 9093, 65_535]);
      case 'bool':
        return random.next() < 0.5;
      case 'uuid':
        return isInvalid ? random.uuid() : pick(topicIds);
      case 'bytes':
        return Buffer.alloc(isInvalid ? pick([0, 1, 5000]) : 8);
      case 'records':
        return pick([[], BATCHES, [Buffer.alloc(70)]]);
      default:
        return isInvalid
          ? pick([-EXTREMES[type] + 1, -2, 7, 1000 % EXTREMES[type], EXTREMES[type] - 1])
          : pick([0, 0, 1]);
    }
  };

  return { apiKey: api.key, version, message: struct(api.request.fields, '') };
}
