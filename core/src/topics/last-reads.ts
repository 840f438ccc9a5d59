/**
 * A topic that a client creates again continues at its end, and a consumer that had not got there would skip the rest
 * for good. So producers stop a moment before a deletion that can be undone.
 */
import { sleep } from '../runtime/async/sleep.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import type { ShardLog } from '../shard/log.ts';

/** Enough for a consumer without a backlog to fetch once more. */
const LAST_READS_MS = 500;
/** Covers the deletion, which ends the fence. If that fails, producers continue after this. */
const FENCE_MS = 5000;

/** Stops the topic's appends on this node, and resolves when consumers have had time for the last one. */
export async function allowLastReads(
  environment: ShardEnvironment,
  topicId: string,
  logs: readonly ShardLog[],
): Promise<void> {
  const { fences, clock } = environment;
  await fences.fence(topicId, FENCE_MS, 'last reads');
  const last = logs.reduce(
    (at, { open, rows }) => Math.max(at, open?.stats.appendMaxTs ?? 0, rows.at(-1)?.appendMaxTs ?? 0),
    0,
  );
  const leftMs = Math.min(LAST_READS_MS, last + LAST_READS_MS - clock.wall());
  if (leftMs > 0) await sleep(environment, leftMs);
}
