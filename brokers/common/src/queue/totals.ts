import type { QueueTotals } from '@robustmq/core';

export type QueueCounters = { -readonly [Name in Exclude<keyof QueueTotals, 'published'>]: number };

export function newQueueCounters(): QueueCounters {
  return { delivered: 0, redelivered: 0, acknowledged: 0, deadLettered: 0, dropped: 0 };
}
