/** Works out what the policies of a virtual host mean for one queue or exchange. */
import { type FieldTable, NO_FIELDS } from '../../model/message.ts';
import { isStrategyIgnored, STRATEGY } from '../../queue/rules.ts';
import { withImportedRoute } from '../../stored/imported-route.ts';
import { textOf } from '../fields.ts';
import { isReplyQueue } from '../reply-names.ts';
import { argumentsFrom, effectiveArguments, isSupportedKey, mergeArguments, type TargetType } from './definition.ts';
import { type Match, NO_MATCH, type PolicySet } from './policy-set.ts';

export interface HostPolicies {
  readonly policies: PolicySet;
  readonly operatorPolicies: PolicySet;
}

export interface PolicyTarget {
  readonly kind: 'queue' | 'exchange';
  readonly name: string;
  /** The arguments as declared. */
  readonly arguments: FieldTable;
  /** The arguments that were copied from a policy into the stored entry. */
  readonly imported: FieldTable;
}

export interface AppliedPolicies {
  readonly regular: Match;
  readonly operator: Match;
  /** The arguments that the policies contribute. */
  readonly arguments: FieldTable;
  /** The same, merged with the declared arguments. */
  readonly effective: FieldTable;
  /** The dead-letter exchange comes from the policy. */
  readonly hasPolicyRoute: boolean;
}

/** @returns a result with the same `effective` object as `before` if the same policies still apply */
export function applyPolicies(host: HostPolicies, target: PolicyTarget, before?: AppliedPolicies): AppliedPolicies {
  const { name, arguments: declared } = target;
  const type = typeOf(target);
  const isExempt = name === '' || (target.kind === 'queue' && isReplyQueue(name));
  const regular = isExempt ? NO_MATCH : host.policies.match(name, type, before?.regular);
  const operator = isExempt ? NO_MATCH : host.operatorPolicies.match(name, type, before?.operator);
  if (before !== undefined && before.regular.policy === regular.policy && before.operator.policy === operator.policy)
    return { ...before, regular, operator };
  const ofPolicy = regular.policy && argumentsFrom(regular.policy.definition, type, declared);
  const own = ofPolicy === undefined ? target.imported : withImportedRoute(ofPolicy, target.imported);
  const limits = operator.policy === undefined ? NO_FIELDS : operatorArguments(operator.policy.definition, type);
  const table = mergeArguments(limits, own);
  const effective = effectiveArguments(type, declared, table);
  const setsRoute = ofPolicy?.has('x-dead-letter-exchange') && !declared.has('x-dead-letter-exchange');
  return {
    regular,
    operator,
    arguments: isStrategyIgnored(effective) ? new Map([...table].filter(([key]) => key !== STRATEGY)) : table,
    effective,
    hasPolicyRoute: setsRoute === true,
  };
}

function operatorArguments(definition: FieldTable, type: TargetType): FieldTable {
  return argumentsFrom(new Map([...definition].filter(([key]) => isSupportedKey(key, true))), type, NO_FIELDS);
}

export function typeOf({ kind, arguments: declared }: PolicyTarget): TargetType {
  const type = textOf(declared.get('x-queue-type'));
  return kind === 'exchange' ? kind : type === 'quorum' || type === 'stream' ? type : 'classic';
}
