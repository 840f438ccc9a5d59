import { checkRule, type Rule } from '@robustmq/broker-common/internal/access';
import { RobustError } from '@robustmq/core';

/** Why a rule can never match, or `undefined` if it can. */
export function ruleProblem(rule: Rule): RobustError | undefined {
  try {
    checkRule(rule);
    return undefined;
  } catch (error) {
    if (error instanceof RobustError) return error;
    throw error;
  }
}

/** Why no rule for this user can match. */
export function userProblem(user: string): RobustError | undefined {
  return ruleProblem({ effect: 'deny', user, host: '*', operation: 'all', resource: 'cluster', name: '' });
}
