import { type Api, defineApi, MAX_CONCURRENT_CHANGES } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { createAclsSchema } from '../schema/create-acls.ts';
import { accessControl, changeFailure, ruleOf } from './binding.ts';

export const createAcls: Api = defineApi(createAclsSchema, async ({ creations }, context) => {
  const control = accessControl(context, 'alter', `CreateAcls ${JSON.stringify(creations.slice(0, 10))}`);
  const create = async ({ resourcePatternType: patternType, ...binding }: (typeof creations)[number]) => {
    if (isFailure(control)) return { errorCode: control.code, errorMessage: control.message };
    const rule = ruleOf({ ...binding, patternType });
    if (isFailure(rule)) return { errorCode: rule.code, errorMessage: rule.message };
    const failed = await control.addRule(rule).then(() => undefined, changeFailure(context));
    if (failed === undefined) reportChange(context, 'alter', { type: 'cluster' }, 'CreateAcls', rule);
    return { errorCode: failed?.code ?? ERRORS.NONE, errorMessage: failed?.message ?? null };
  };
  return { results: await context.pace.map(creations, create, MAX_CONCURRENT_CHANGES) };
});
