import type { Clock, InternalTopic, StorageAdapter } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';

const RETRY_MS = 1000;

export interface OpenWhenUsedOptions {
  readonly storage: Pick<StorageAdapter, 'topic' | 'watch'>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The topic to wait for. If undefined, `open` is called at once. */
  readonly topic: InternalTopic | undefined;
  open(): Promise<unknown>;
  onError(error: unknown): void;
  /** Whether to give up after this error. By default every error is retried. */
  isFatal?(error: unknown): boolean;
}

/**
 * Opens the state on an internal topic as soon as any node has created the topic. Timeouts and unfinished work must
 * continue after a restart or a failover, even if no client connects to this node. Never rejects.
 */
export async function openWhenUsed(options: OpenWhenUsedOptions): Promise<void> {
  const { storage, clock, signal, topic } = options;
  const isUsed = (): boolean => topic === undefined || storage.topic(topic) !== undefined;
  while (!signal.aborted)
    try {
      if (!isUsed()) for await (const event of storage.watch(signal)) if (event.topic.name === topic) break;
      // the watch also ends when the storage closes
      if (!signal.aborted && isUsed()) await options.open();
      return;
    } catch (error) {
      options.onError(error);
      if (options.isFatal?.(error) === true) return;
      await sleep({ clock, signal }, RETRY_MS);
    }
}
