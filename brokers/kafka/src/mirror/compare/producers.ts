/** Finds out who still writes to a source. */
import type { Clock } from '@robustmq/core';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { checkErrorCode } from '../client/errors.ts';
import type { SourceClient } from '../client/source-client.ts';
import type { Finding } from '../findings.ts';
import type { Route } from '../source-view.ts';
import type { MirroredTopicStatus } from '../status.ts';

/** Or the source's refresh interval, if that is shorter. */
const MIN_QUIET_MS = 3000;
/** In refresh intervals. A longer pause is not waited for, since the applications are stopped meanwhile. */
const MAX_PAUSE = 4;
const PAUSE_MARGIN = 1.5;
const RECENT_MS = 600_000;
const MAX_LISTED = 10;

/** How long the source must stay unwritten from now on, so that a producer is not merely in one of its usual pauses. */
export function quietTimeMs(
  { refreshIntervalMs }: Pick<SourceConfig, 'refreshIntervalMs'>,
  topics: readonly MirroredTopicStatus[],
): number {
  let quietMs = Math.min(MIN_QUIET_MS, refreshIntervalMs);
  for (const ages of topics.map(writeAgesOf))
    for (const [at, age] of ages.entries()) {
      const pauseMs = (ages[at + 1] ?? age) - age;
      if (pauseMs <= MAX_PAUSE * refreshIntervalMs) quietMs = Math.max(quietMs, PAUSE_MARGIN * pauseMs - age);
    }
  return quietMs;
}

export function recentWrites(topics: readonly MirroredTopicStatus[]): Finding[] {
  return topics.flatMap((status) => {
    const [ageMs = RECENT_MS] = writeAgesOf(status);
    return ageMs < RECENT_MS ? note(status.topic, `the source was last written ${Math.round(ageMs / 1000)} s ago`) : [];
  });
}

/** A broker knows only its idempotent and transactional producers, and not whether they are still connected. */
export async function recentProducers(
  client: SourceClient,
  clock: Clock,
  routes: readonly Route[],
): Promise<Finding[]> {
  const byTopic = new Map<string, Set<number>>();
  const calls = [...Map.groupBy(routes, ({ leader }) => leader)].map(async ([leader, led]) => {
    const topics = [...Map.groupBy(led, ({ topic }) => topic)].map(([name, own]) => ({
      name,
      partitionIndexes: own.map(({ partition }) => partition),
    }));
    for (const { name, partitions } of (await client.request(leader, 'DescribeProducers', { topics })).topics)
      for (const { errorCode, activeProducers } of partitions) {
        checkErrorCode(errorCode, `list the producers of ${name}`);
        for (const { producerId, lastTimestamp, currentTxnStartOffset } of activeProducers)
          if (currentTxnStartOffset >= 0 || clock.wall() - lastTimestamp < RECENT_MS)
            byTopic.set(name, (byTopic.get(name) ?? new Set<number>()).add(producerId));
      }
  });
  await Promise.all(calls);
  return [...byTopic].map(([topic, ids]) => {
    const more = ids.size > MAX_LISTED ? ` and ${ids.size - MAX_LISTED} more` : '';
    return note(
      topic,
      `ids of the producers that were active at the source in the last 10 minutes: ${[...ids].slice(0, MAX_LISTED).join(', ')}${more}`,
    );
  });
}

function writeAgesOf({ shards }: MirroredTopicStatus): number[] {
  return shards.flatMap(({ writeAgesMs = [] }) => writeAgesMs).sort((a, b) => a - b);
}

function note(topic: string, message: string): Finding {
  return { check: 'clients', kind: 'note', topic, message };
}
