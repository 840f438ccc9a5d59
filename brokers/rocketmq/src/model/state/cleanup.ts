import type { StateHost } from '@robustmq/broker-common/internal/state';
import type { BrokerContext } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { Command } from './commands.ts';

const CLEANUP_INTERVAL_MS = 600_000;

/**
 * Periodically deletes the offsets and locks of deleted topics in the state shards that this node owns, until `signal`
 * aborts. Never rejects.
 */
export async function runCleanup(
  { storage, clock, logger }: BrokerContext,
  host: StateHost<Command>,
  signal: AbortSignal,
): Promise<void> {
  const cleanUp = async (shard: number): Promise<void> => {
    for (const topicId of await host.request<readonly string[]>({ shard }, (to) => ({ type: 'topics', to }))) {
      // a topic that this node does not know may just be new
      if (storage.topicById(topicId) !== undefined || !(await storage.isDeleted(topicId))) continue;
      while (!(await host.request<boolean>({ shard }, (to) => ({ type: 'forgetTopic', topicId, to }))));
    }
  };
  for (;;) {
    await sleep({ clock, signal }, CLEANUP_INTERVAL_MS);
    if (signal.aborted) return;
    try {
      for (const shard of await host.shards()) await cleanUp(shard);
    } catch (err) {
      logger.debug({ err }, 'cleanup of the RocketMQ state failed and will be retried');
    }
  }
}
