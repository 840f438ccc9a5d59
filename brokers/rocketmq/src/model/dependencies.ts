import type { Queues } from '@robustmq/broker-common/internal/queue';
import type { BrokerContext, Counter } from '@robustmq/core';
import type { RocketSettings } from '../settings.ts';
import type { Callers } from './callers.ts';
import type { Filters } from './filter.ts';
import type { KeyIndex } from './key-index.ts';
import type { OtherNodes } from './other-nodes.ts';
import type { StateCall } from './state/commands.ts';
import type { Topics } from './topics.ts';
import type { Traffic } from './traffic.ts';

/** The dependencies that the model's components share. */
export interface ModelDependencies {
  readonly ctx: BrokerContext<RocketSettings>;
  readonly callers: Callers;
  readonly topics: Topics;
  readonly filters: Filters;
  readonly keys: KeyIndex;
  readonly queues: Queues;
  readonly others: OtherNodes;
  readonly traffic: Traffic;
  readonly ask: StateCall;
  readonly received: Counter;
  readonly sent: Counter;
}

/** How long a request waits for state that is loading or moving to another node. */
export const RETRY_TIMEOUT_MS = 2500;
/** The limit for a long poll. */
export const MAX_WAIT_MS = 120_000;
/** The maximum number of messages per response. */
export const MAX_MESSAGES = 1024;

export function clamp(value: number, min: number, max: number): number {
  return value >= min ? Math.min(Math.floor(value), max) : min;
}
