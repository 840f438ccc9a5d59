/** The pattern of a policy, which is matched whenever a name is declared. */
import { compileNamePattern, type NamePattern } from '@robustmq/broker-common/internal/access';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../../errors.ts';

export { type NamePattern, patternFor } from '@robustmq/broker-common/internal/access';

/** @throws PRECONDITION_FAILED */
export function compilePattern(source: string): NamePattern {
  try {
    return compileNamePattern(source, { maxLength: 1024, maxCost: 1000 });
  } catch (error) {
    throw new AmqpError('PRECONDITION_FAILED', errorMessage(error));
  }
}
