import { type EngineContext, isStorageError, type StorageEngine } from '@robustmq/core';
import { RetryingMeta, rowCodec } from '@robustmq/core/internal/meta';
import { ConnectingEngine, type Connector } from './connecting-engine.ts';
import { isChangedStore } from './load.ts';

const IDENTITY_KEY = 'key-value/identity';
const IDENTITY = rowCodec<{ readonly incarnation: string }>('K', 1, ({ incarnation }) => {
  if (typeof incarnation !== 'string') throw new Error('incarnation must be a string');
  return { incarnation };
});

/**
 * Keeps the store's incarnation in Meta, so that a node can start without the store. Only the cluster's first open
 * needs it: settings that have never worked are probably wrong.
 */
export async function openShared(ctx: EngineContext, connector: Connector, isDurable: boolean): Promise<StorageEngine> {
  const meta = new RetryingMeta(ctx.meta, ctx.clock);
  // a store that is damaged or the wrong one stops only its own topics
  const isFatal = (error: unknown): boolean =>
    isStorageError(error, 'INSTANCE_CHANGED', 'FORMAT_TOO_NEW', 'INVALID_ARGUMENT') &&
    !(isDurable && isChangedStore(error));
  const giveUp = (): void => meta.close();
  ctx.signal.addEventListener('abort', giveUp);
  if (ctx.signal.aborted) giveUp();
  try {
    for (;;) {
      const known = await meta.get(IDENTITY_KEY);
      try {
        if (known !== undefined)
          return await ConnectingEngine.open(
            ctx,
            connector,
            IDENTITY.decode(known.value, known.key).incarnation,
            isFatal,
          );
      } catch (error) {
        if (isDurable || !isStorageError(error, 'INSTANCE_CHANGED')) throw error;
      }
      const engine = await connector.connect();
      const { ok } = await meta.commit({
        id: ctx.random.uuid(),
        guards: [{ key: IDENTITY_KEY, revision: known?.revision ?? 0 }],
        puts: [{ key: IDENTITY_KEY, value: IDENTITY.encode({ incarnation: engine.incarnation }) }],
      });
      if (ok) return engine;
    }
  } finally {
    ctx.signal.removeEventListener('abort', giveUp);
  }
}
