import type { Duplex } from 'node:stream';
import type { BrokerContext, Counter } from '@robustmq/core';
import { ClientLog, LogLimit } from './client-log.ts';

type GateContext = Pick<BrokerContext<{ readonly maxConnections: number }>, 'config' | 'storage' | 'clock' | 'logger'>;

/**
 * Refuses new connections while the node is isolated or at its connection limit. They are closed without a reply:
 * clients try another address when a connection fails, but some, such as MQTT.js, never reconnect after a refusal.
 */
export class ConnectionGate {
  readonly #ctx: GateContext;
  readonly #overLimit: Counter;
  readonly #logLimit: LogLimit;

  constructor(ctx: GateContext, overLimit: Counter) {
    this.#ctx = ctx;
    this.#overLimit = overLimit;
    this.#logLimit = new LogLimit(ctx.clock);
  }

  /** @returns the log for the new connection, or `undefined` if it was refused and its stream destroyed */
  admit(stream: Duplex, host: string, openConnections: number): ClientLog | undefined {
    const { storage, config, logger } = this.#ctx;
    if (!storage.placement.isIsolated()) {
      if (openConnections < config.maxConnections) return new ClientLog(this.#logLimit, logger, host);
      this.#overLimit.value++;
    }
    stream.destroy();
    return undefined;
  }
}
