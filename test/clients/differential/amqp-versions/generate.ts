import type { SeededRandom } from '@robustmq/core/internal/testing';
import { FIELDS_10, FIELDS_091 } from './fields.ts';

export const QUEUES = ['classic', 'quorum', 'dead', 'replies é/1'] as const;
const ROUTES = ['queue', 'exchange', 'to', 'subject', 'cc', 'nowhere'] as const;
const OUTCOMES = [
  'accept',
  'reply',
  'release',
  'reject',
  'fail',
  'annotate',
  'undeliverable',
  'detach',
  'end',
] as const;

export type QueueName = (typeof QUEUES)[number];

interface Common {
  readonly version: '1.0' | '0-9-1';
  readonly queue: QueueName;
}

export interface Send extends Common {
  readonly do: 'send';
  readonly route: (typeof ROUTES)[number];
  /** Names from fields.ts. */
  readonly fields: readonly string[];
}

/** Receives the queue's first message, if it has one. */
export interface Take extends Common {
  readonly do: 'take';
  readonly outcome: (typeof OUTCOMES)[number];
}

export type Step = Send | Take;

export function generate(random: SeededRandom): Step[] {
  const pick = <T>(from: readonly T[]): T => from[Math.floor(random.next() * from.length)];
  return Array.from({ length: 40 }, (_, at): Step => {
    const version = pick(['1.0', '0-9-1'] as const);
    if (at > 3 && random.next() < 0.75) return { do: 'take', version, queue: pick(QUEUES), outcome: pick(OUTCOMES) };
    const fields = Object.keys(version === '1.0' ? FIELDS_10 : FIELDS_091).filter(() => random.next() < 0.25);
    return { do: 'send', version, queue: pick(QUEUES.slice(0, 2)), route: pick(ROUTES), fields };
  });
}
