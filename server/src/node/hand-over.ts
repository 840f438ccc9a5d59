import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import type { NodeParts } from './node-parts.ts';

/** The shares of `node.drainTimeoutMs` for the handover. The rest is left for the requests in flight. */
const DISPOSABLE_SHARE = 0.5;
const PERMANENT_SHARE = 0.8;

/** Moves a stopping node's shards to other brokers while it still serves. Never rejects. */
export async function handOverShards(parts: NodeParts, storage: InternalStorage): Promise<void> {
  const { config, machineClock, logger, traits } = parts;
  const isDisposable = traits.isDisposable === true;
  const timeoutMs = config.node.drainTimeoutMs * (isDisposable ? DISPOSABLE_SHARE : PERMANENT_SHARE);
  const handedOver = isDisposable ? storage.cluster?.handOverShards(timeoutMs) : storage.handOverInBatches(timeoutMs);
  await settlesWithin(machineClock, timeoutMs, handedOver ?? Promise.resolve()).catch((error: unknown) =>
    logger.warn({ err: error }, 'could not hand the shards over; other brokers take them when this one has stopped'),
  );
}
