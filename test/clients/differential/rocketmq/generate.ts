import type { SeededRandom } from '@robustmq/core/internal/testing';
import { REQUESTS } from './requests.ts';

export const GROUPS = ['concurrent', 'ordered'] as const;
export const POLICIES = {
  standard: { type: 'CUSTOMIZED' },
  list: { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [1500, 600_000, 3000] } },
  exponential: { type: 'EXPONENTIAL', exponentialRetryPolicy: { initial: 2000, max: 90_000, multiplier: 3 } },
  standardExponential: { type: 'EXPONENTIAL', exponentialRetryPolicy: {} },
};
export const FILTERS = {
  all: { type: 'TAG', expression: '*' },
  tags: { type: 'TAG', expression: 'new || old' },
  sql: { type: 'SQL', expression: "color IN ('grün', 'rot') OR TAGS = 'old'" },
  missing: { type: 'SQL', expression: 'color IS NULL AND TAGS IS NOT NULL' },
};

export type Group = (typeof GROUPS)[number];
export type Via = 'grpc' | 'remoting';

export interface Send {
  readonly do: 'send';
  readonly via: Via;
  readonly tag?: string;
  readonly keys: readonly string[];
  readonly properties: Readonly<Record<string, string>>;
  readonly messageGroup?: string;
  readonly namespace?: string;
  readonly isDelayed?: boolean;
}

/** Consumes the group's whole backlog. Its last message fails `failures` times, or until it is a dead letter. */
export interface Consume {
  readonly do: 'consume';
  readonly via: Via;
  readonly group: Group;
  readonly failures: number;
  /** `reject` asks for a dead letter. `resend` is what remoting clients do if sending a message back fails. */
  readonly how: 'retry' | 'reject' | 'resend';
}

export type Step =
  | Send
  | Consume
  | { readonly do: 'ask'; readonly group: Group; readonly request: string }
  | { readonly do: 'filter'; readonly via: Via; readonly filter: keyof typeof FILTERS }
  | { readonly do: 'configure'; readonly group: Group; readonly retries: number; readonly policy: string }
  | { readonly do: 'reset'; readonly group: Group; readonly to: 'start' | 'end'; readonly via: Via }
  | { readonly do: 'recreate'; readonly group: Group; readonly cleanOffset: boolean }
  | { readonly do: 'progress' | 'connections' | 'lock' | 'letters'; readonly group: Group };

export function generate(random: SeededRandom): Step[] {
  const pick = <T>(from: readonly T[]): T => from[Math.floor(random.next() * from.length)];
  return Array.from({ length: 32 }, (_, at): Step => {
    const [via, group, roll] = [pick(['grpc', 'remoting'] as const), pick(GROUPS), random.next()];
    if (at % 8 === 6) return { do: 'ask', group, request: pick(Object.keys(REQUESTS)) };
    if (at % 16 === 15) return { do: 'filter', via, filter: pick(['tags', 'sql', 'missing']) };
    if (at === 0 || roll < 0.3)
      return {
        do: 'send',
        via,
        tag: pick([undefined, 'new']),
        keys: pick([[], ['k'], ['k', 'l']]),
        properties: pick([{}, { color: 'grün' }]),
        namespace: pick([undefined, 'east', 'west']),
        ...pick([{}, {}, { messageGroup: 'a' }, { messageGroup: 'b' }, { isDelayed: true }]),
      };
    if (roll < 0.6)
      return { do: 'consume', via, group, failures: pick([0, 0, 1, 2]), how: pick(['retry', 'reject', 'resend']) };
    if (roll < 0.68) return { do: 'configure', group, retries: pick([0, 1, 2]), policy: pick(Object.keys(POLICIES)) };
    if (roll < 0.76) return { do: 'reset', group, to: pick(['start', 'end']), via };
    if (roll < 0.8) return { do: 'recreate', group, cleanOffset: pick([true, false]) };
    return { do: pick(['progress', 'letters', 'connections', 'lock']), group };
  });
}
