import type { Access, Rule } from '@robustmq/broker-common/internal/access';
import type { Logger } from '@robustmq/core';
import type { Problem } from '@robustmq/core/internal/runtime';
import { ruleProblem } from '../features/access/rule-problem.ts';

/**
 * Logs each stored rule that can never match, which earlier releases accepted.
 * @returns the current warnings for `/readyz`
 */
export function watchStoredRules(access: Access, logger: Logger): () => Problem[] {
  let reported = new Set<string>();
  // an import may store hundreds of thousands of rules, and each change leads here
  const valid = new WeakSet<Rule>();
  const check = (): void => {
    const found = new Set<string>();
    for (const rule of access.storedRules()) {
      if (valid.has(rule)) continue;
      const problem = ruleProblem(rule);
      if (problem === undefined) {
        valid.add(rule);
        continue;
      }
      const key = JSON.stringify(rule);
      if (!reported.has(key)) logger.warn({ rule, why: problem.message }, 'a stored access rule can never match');
      found.add(key);
    }
    reported = found;
  };
  check();
  access.onChange(check);
  // only the count: listing rules needs more permissions than reading warnings
  return () => {
    const detail = `stored rules that can never match: ${reported.size}. robust-server acl ls shows them`;
    return reported.size === 0 ? [] : [{ code: 'RULE_INVALID', where: 'access', detail }];
  };
}
