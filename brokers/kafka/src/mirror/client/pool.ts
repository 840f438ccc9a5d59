import type { Duplex } from 'node:stream';
import { dial } from '@robustmq/broker-common/internal/net';
import type { Clock, Random } from '@robustmq/core';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { SourceConnection } from './connection.ts';
import { sourceUnavailable } from './errors.ts';
import { logIn } from './login.ts';

export const MAX_CONNECTIONS_PER_BROKER = 64;
/** The part of a session's lifetime (KIP-368) after which its connection is replaced. */
const USED_LIFETIME = 0.8;

export type SourceAccess = Pick<SourceConfig, 'name' | 'servers' | 'tls' | 'sasl' | 'timeoutMs'>;

export interface ClientOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Replaces TCP and TLS. */
  readonly connect?: (address: string) => Duplex;
}

/**
 * The connections to a source. Kafka handles a connection's requests in turn, so each request in flight has its own,
 * and a waiting fetch delays nothing else.
 */
export class ConnectionPool {
  readonly #source: SourceAccess;
  readonly #options: ClientOptions;
  readonly #connections = new Map<SourceConnection, 'busy' | 'idle'>();
  #isClosed = false;

  constructor(source: SourceAccess, options: ClientOptions) {
    this.#source = source;
    this.#options = options;
  }

  /** Lends `task` a connection that is logged in. */
  async use<T>(address: string, task: (connection: SourceConnection) => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    const idle = this.#findIdle(address);
    const connection = idle ?? this.#connect(address);
    this.#connections.set(connection, 'busy');
    const abort = (): void => connection.close(signal?.reason);
    signal?.addEventListener('abort', abort);
    try {
      if (idle === undefined) await this.#prepare(connection);
      const result = await task(connection);
      this.#connections.set(connection, 'idle');
      return result;
    } catch (error) {
      connection.close();
      // after a network failure, each idle connection would otherwise cost another timeout
      if (signal?.aborted !== true)
        for (const [other, state] of this.#connections)
          if (other.address === address && state === 'idle') other.close();
      throw error;
    } finally {
      signal?.removeEventListener('abort', abort);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections.keys()) connection.close();
  }

  #findIdle(address: string): SourceConnection | undefined {
    const now = this.#options.clock.monotonic();
    for (const [connection, state] of this.#connections) {
      if (state === 'idle' && connection.renewAt <= now) connection.close();
      if (connection.isClosed) this.#connections.delete(connection);
      else if (state === 'idle' && connection.address === address) return connection;
    }
    return undefined;
  }

  #connect(address: string): SourceConnection {
    const { name, tls, timeoutMs } = this.#source;
    const { clock, connect } = this.#options;
    if (this.#isClosed) throw sourceUnavailable(`the client of the source ${name} is closed`);
    if ([...this.#connections.keys()].filter((open) => open.address === address).length >= MAX_CONNECTIONS_PER_BROKER)
      throw sourceUnavailable(`${address} has ${MAX_CONNECTIONS_PER_BROKER} unanswered requests`);
    const socket = connect?.(address) ?? dial(address, { owner: `the source ${name}`, tls });
    return new SourceConnection(socket, { address, timeoutMs, clock });
  }

  async #prepare(connection: SourceConnection): Promise<void> {
    const { clock, random } = this.#options;
    await connection.negotiate();
    if (this.#source.sasl === undefined) return;
    const startedAt = clock.monotonic();
    const lifetimeMs = await logIn(connection, this.#source.sasl, random.uuid());
    if (lifetimeMs > 0) connection.renewAt = startedAt + USED_LIFETIME * lifetimeMs;
  }
}
