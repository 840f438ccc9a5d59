import { type Api, defineApi } from '../api/api.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { describeAclsSchema } from '../schema/describe-acls.ts';
import { accessControl, type Binding, bindingOf, matches } from './binding.ts';

export const describeAcls: Api = defineApi(describeAclsSchema, (filter, context) => {
  const control = accessControl(context, 'describe');
  if (isFailure(control)) return { errorCode: control.code, errorMessage: control.message, resources: [] };
  const bindings = [...control.rules()].flatMap((rule) => bindingOf(rule) ?? []).filter((one) => matches(filter, one));
  const byResource = Map.groupBy(bindings, (one) => `${one.resourceType} ${one.patternType} ${one.resourceName}`);
  const resources = [...byResource.values()].map((acls) => {
    // every list has at least one binding
    const [{ resourceType, resourceName, patternType }] = acls as [Binding, ...Binding[]];
    return { resourceType, resourceName, patternType, acls };
  });
  return { errorCode: ERRORS.NONE, errorMessage: null, resources };
});
