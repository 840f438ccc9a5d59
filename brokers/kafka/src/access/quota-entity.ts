/** Converts between the cluster's quotas and Kafka's quota entities. */
import type { Quota, QuotaUse } from '@robustmq/core';
import { failure, type KafkaFailure } from '../storage-errors.ts';

/** A null name means the default entity of the type. */
export interface EntityPart {
  readonly entityType: string;
  readonly entityName: string | null;
}

type Names = Pick<Quota, 'user' | 'clientId'>;

const TYPES = new Map<string, keyof Names>([
  ['user', 'user'],
  ['client-id', 'clientId'],
]);
export const QUOTA_KEYS: ReadonlyMap<string, keyof QuotaUse> = new Map([
  ['producer_byte_rate', 'bytesIn'],
  ['consumer_byte_rate', 'bytesOut'],
]);
const WILDCARD = '*';

export function namesOf(entity: readonly EntityPart[]): Names | KafkaFailure {
  const names: { user?: string; clientId?: string } = {};
  for (const { entityType, entityName } of entity) {
    const type = TYPES.get(entityType);
    if (type === undefined || names[type] !== undefined || entityName === '' || entityName === WILDCARD)
      return failure(
        'INVALID_REQUEST',
        `quotas are for a user, a client-id or both, not for ${entityType} ${entityName}`,
      );
    names[type] = entityName ?? WILDCARD;
  }
  return entity.length === 0 ? failure('INVALID_REQUEST', 'the quota entity is empty') : names;
}

export function entityOf(names: Names): EntityPart[] {
  return [...TYPES].flatMap(([entityType, type]) => {
    const name = names[type];
    return name === undefined ? [] : [{ entityType, entityName: name === WILDCARD ? null : name }];
  });
}
