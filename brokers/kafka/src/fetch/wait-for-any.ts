import type { Isolation, Shard } from '@robustmq/core';
import type { ShardWatch } from '@robustmq/core/internal/shard';
import type { RequestContext } from '../api/api.ts';

export interface WaitPosition {
  readonly shard: Shard;
  readonly from: number;
  readonly isolation: Isolation;
}

/** Partitions per `storage.wait` call. Registering or unregistering this many waiters takes less than a millisecond. */
const PARTITIONS_PER_WAIT = 1000;

/** Waits until the watch wakes, one of the positions has data, `deadline` passes, or the client disconnects. */
export function waitForAny(
  watch: Pick<ShardWatch<unknown>, 'isEmpty' | 'wait'>,
  positions: readonly WaitPosition[],
  deadline: number,
  { services, signal, pace }: Pick<RequestContext, 'services' | 'signal' | 'pace'>,
): Promise<void> {
  const { storage, clock } = services;
  const maxWaitMs = deadline - clock.monotonic();
  if (!watch.isEmpty && positions.length === 0) return watch.wait(maxWaitMs, signal);
  if (watch.isEmpty && positions.length <= PARTITIONS_PER_WAIT) return storage.wait(positions, { maxWaitMs, signal });
  return waitInParts(watch, positions, maxWaitMs, { services, signal, pace });
}

async function waitInParts(
  watch: Pick<ShardWatch<unknown>, 'isEmpty' | 'wait'>,
  positions: readonly WaitPosition[],
  maxWaitMs: number,
  { services: { storage }, signal, pace }: Pick<RequestContext, 'services' | 'signal' | 'pace'>,
): Promise<void> {
  const waits: { readonly end: AbortController; readonly done: Promise<void> }[] = [];
  let isOver = false;
  const over = (): void => {
    isOver = true;
  };
  for (let at = 0; at < positions.length && !isOver; at += PARTITIONS_PER_WAIT) {
    const end = new AbortController();
    const until = {
      // one timer is enough, because all waits share the deadline
      maxWaitMs: at === 0 ? maxWaitMs : Number.POSITIVE_INFINITY,
      signal: AbortSignal.any([signal, end.signal]),
    };
    // errors surface when the partitions are read
    const done = storage.wait(positions.slice(at, at + PARTITIONS_PER_WAIT), until).then(over, over);
    waits.push({ end, done });
    await pace.turn();
  }
  if (!watch.isEmpty) {
    const end = new AbortController();
    waits.push({ end, done: watch.wait(Number.POSITIVE_INFINITY, end.signal) });
  }
  await Promise.race(waits.map(({ done }) => done));
  for (const { end } of waits) {
    end.abort();
    await pace.turn();
  }
}
