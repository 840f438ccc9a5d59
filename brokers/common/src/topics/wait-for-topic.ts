import type { Clock, Topic } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';

/**
 * Polls `find` until it returns a topic, because a node may receive work for a topic before it learns of the topic.
 * @returns `undefined` if the topic does not appear in time
 */
export async function waitForTopic(
  clock: Clock,
  { timeoutMs, pollIntervalMs }: { readonly timeoutMs: number; readonly pollIntervalMs: number },
  find: () => Topic | undefined,
): Promise<Topic | undefined> {
  const giveUpAt = clock.monotonic() + timeoutMs;
  for (;;) {
    const topic = find();
    if (topic !== undefined || clock.monotonic() >= giveUpAt) return topic;
    await sleep({ clock }, pollIntervalMs);
  }
}
