import { type Api, defineApi } from '../api/api.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { describeClientQuotasSchema } from '../schema/describe-client-quotas.ts';
import type { RequestOf } from '../schema/table.ts';
import { accessControl } from './binding.ts';
import { type EntityPart, entityOf, QUOTA_KEYS } from './quota-entity.ts';

/** Match types of a filter component. */
const EXACT = 0;
const DEFAULT = 1;

type Component = RequestOf<typeof describeClientQuotasSchema>['components'][number];

export const describeClientQuotas: Api = defineApi(describeClientQuotasSchema, ({ components, strict }, context) => {
  const control = accessControl(context, 'describe');
  if (isFailure(control)) return { errorCode: control.code, errorMessage: control.message, entries: null };
  const entries = [...control.quotas()].flatMap((quota) => {
    const entity = entityOf(quota);
    const values = [...QUOTA_KEYS].flatMap(([key, limit]) => {
      const value = quota[limit];
      return value === undefined ? [] : [{ key, value }];
    });
    // Kafka cannot express a protocol-specific quota
    if (values.length === 0 || entity.length === 0 || quota.protocol !== undefined) return [];
    if (strict && entity.length !== components.length) return [];
    return components.every((component) => entity.some((part) => matchesComponent(component, part)))
      ? [{ entity, values }]
      : [];
  });
  return { errorCode: ERRORS.NONE, errorMessage: null, entries };
});

function matchesComponent({ entityType, matchType, match }: Component, part: EntityPart): boolean {
  if (part.entityType !== entityType) return false;
  if (matchType === EXACT) return part.entityName === match;
  return matchType !== DEFAULT || part.entityName === null;
}
