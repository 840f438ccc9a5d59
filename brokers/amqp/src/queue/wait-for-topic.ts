import { sleep, type Topic } from '@robustmq/core';
import type { QueueServices } from './backing.ts';

const TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 20;

/**
 * Waits for the topic, because a node may learn of a queue before it learns of its topic. Undefined if the topic does
 * not appear in time.
 */
export async function waitForTopic({ storage, clock }: QueueServices, name: string): Promise<Topic | undefined> {
  const giveUpAt = clock.monotonic() + TIMEOUT_MS;
  while (storage.topic(name) === undefined && clock.monotonic() < giveUpAt) await sleep({ clock }, POLL_INTERVAL_MS);
  return storage.topic(name);
}
