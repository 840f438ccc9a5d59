import type { Clock, Logger, StorageAdapter, TopicEvent } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';

/** Passes topic events to `onEvent` until `signal` aborts. A failed watch restarts after `retryMs`. Never rejects. */
export async function followTopics(
  { storage, clock, logger }: { readonly storage: StorageAdapter; readonly clock: Clock; readonly logger: Logger },
  { signal, retryMs }: { readonly signal: AbortSignal; readonly retryMs: number },
  onEvent: (event: TopicEvent) => void,
): Promise<void> {
  while (!signal.aborted)
    try {
      for await (const event of storage.watch(signal)) onEvent(event);
      return;
    } catch (err) {
      if (signal.aborted) return;
      logger.warn({ err }, 'cannot watch the list of topics; retrying');
      await sleep({ clock, signal }, retryMs);
    }
}
