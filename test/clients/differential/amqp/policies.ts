/** The model's policies: which one applies, and how it combines with declared arguments. */
import type { Queue, State } from './state.ts';
import type { Definition, QueueRules } from './steps.ts';

/** The lowest limit wins. Otherwise a declared argument wins over the policy. */
export function effectiveRules(state: State, { name, declared }: Queue): QueueRules {
  const fits = ({ deliveryLimit }: Definition): boolean => declared.quorum === true || deliveryLimit === undefined;
  const [policy, operator] = [false, true].map((isOperator) => definitionFor(state, name, isOperator, fits));
  const lowest = (key: 'maxLength' | 'maxBytes' | 'deliveryLimit' | 'messageTtl'): number | undefined => {
    const limits = [declared, policy, operator].flatMap((each) => each[key] ?? []);
    return limits.length > 0 ? Math.min(...limits) : undefined;
  };
  return {
    maxLength: lowest('maxLength'),
    maxBytes: lowest('maxBytes'),
    deliveryLimit: lowest('deliveryLimit'),
    messageTtl: lowest('messageTtl'),
    overflow: declared.overflow ?? policy.overflow,
    deadLetterExchange: declared.deadLetterExchange ?? policy.deadLetterExchange,
    deadLetterKey: declared.deadLetterKey ?? policy.deadLetterKey,
  };
}

export function alternateOf(state: State, exchange: string): string | undefined {
  return state.exchanges.get(exchange)?.alternate ?? definitionFor(state, exchange, false, () => true).alternate;
}

function definitionFor(state: State, name: string, isOperator: boolean, fits: (of: Definition) => boolean): Definition {
  const matching = [...state.policies.values()].filter(
    ({ operator = false, pattern, definition }) => operator === isOperator && name.match(pattern) && fits(definition),
  );
  return matching.sort((a, b) => b.priority - a.priority)[0]?.definition ?? {};
}
