import { runInNewContext } from 'node:vm';
import { badRequest } from './call.ts';

/**
 * Tests each name against a client's pattern. `timeoutMs` covers all names, because a pattern can backtrack almost
 * indefinitely.
 */
export function matches(
  pattern: string,
  flags: string,
  names: readonly string[],
  timeoutMs: number,
): readonly boolean[] {
  try {
    const context = { names, expression: new RegExp(pattern, flags) };
    return runInNewContext('names.map((name) => expression.test(name))', context, { timeout: timeoutMs });
  } catch {
    throw badRequest('the pattern is not a valid JavaScript regular expression, or takes too long');
  }
}
