import type { BrokerContext, Timer } from '@robustmq/core';

/** As often as the node checks its own health. */
const CHECK_INTERVAL_MS = 500;

/**
 * Calls `onIsolated` each time this node becomes isolated from its cluster, so that a broker can disconnect its
 * clients.
 * @returns a function that ends the watch
 */
export function watchIsolation(
  { storage, clock, logger, nodes }: Pick<BrokerContext, 'storage' | 'clock' | 'logger' | 'nodes'>,
  onIsolated: () => void,
): () => void {
  if (nodes === undefined) return () => {};
  let wasIsolated = false;
  let timer: Timer;
  const check = (): void => {
    timer = clock.timer(CHECK_INTERVAL_MS, check);
    const isIsolated = storage.placement.isIsolated();
    if (isIsolated === wasIsolated) return;
    wasIsolated = isIsolated;
    if (!isIsolated) {
      logger.info({ stateOf: 'isolation' }, 'this node is no longer isolated, and accepts clients again');
      return;
    }
    logger.warn(
      { stateOf: 'isolation' },
      'this node is isolated from its cluster: disconnecting clients so that they use other nodes',
    );
    onIsolated();
  };
  timer = clock.timer(CHECK_INTERVAL_MS, check);
  return () => timer.cancel();
}
