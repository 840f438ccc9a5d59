import type { Clock, Counter, Metrics } from '@robustmq/core';
import { RateLimiter } from '@robustmq/core/internal/runtime';
import type { ListenerSettings } from './listener-settings.ts';

/** Limits a listener's open connections and its new connections per second. */
export class ConnectionLimiter {
  readonly failed: Counter;
  readonly refused: Counter;
  readonly #max: number;
  readonly #newConnections: RateLimiter | undefined;
  #open = 0;

  constructor(
    settings: ListenerSettings,
    { clock, metrics }: { readonly clock: Clock; readonly metrics: Metrics },
    listener: string,
  ) {
    this.#max = settings.maxConnections ?? Number.POSITIVE_INFINITY;
    const rate = settings.maxConnectionsPerSecond;
    this.#newConnections = rate === undefined ? undefined : new RateLimiter(clock, { rate });
    const labels = { listener };
    metrics.gauge('robust_listener_connections', 'Open connections, by listener', () => this.#open, labels);
    this.refused = metrics.counter(
      'robust_listener_refused_total',
      'Connections closed immediately because of the connection limit or rate limit, by listener',
      labels,
    );
    this.failed = metrics.counter(
      'robust_listener_handshakes_failed_total',
      'Connections that ended before the protocol began because the PROXY header, TLS, a certificate or WebSocket failed, by listener',
      labels,
    );
  }

  /** Counts the connection as open until it emits `close`. The caller must close a connection that is refused. */
  admit(connection: { once(event: 'close', listener: () => void): unknown }): boolean {
    const isTooFast = this.#newConnections !== undefined && this.#newConnections.available() < 1;
    if (this.#open >= this.#max || isTooFast) {
      this.refused.value++;
      return false;
    }
    this.#newConnections?.take(1);
    this.#open++;
    connection.once('close', () => this.#open--);
    return true;
  }
}
