import type { RobustError } from '@robustmq/core';
import { RELEASE_MS } from './gateway.ts';
import { IGNORE_REPLY, type SessionChannel } from './session-channel.ts';
import type { ConnectedSession, SessionHost } from './session-host.ts';

/**
 * How long to wait for the will to be stored. It must be shorter than `RELEASE_MS`, the time that a new connection
 * waits for this one to leave: after that, the owner of the session's shard would publish the will a second time.
 */
const WILL_WAIT_MS = 0.75 * RELEASE_MS;

export interface CleanSessionOptions {
  readonly host: SessionHost;
  readonly way: SessionChannel;
  readonly client: string;
  /** Called when another connection has taken the client id. */
  failed(failure: RobustError): void;
}

/** Represents, on the client's node of a cluster, a session that ends with its connection. */
export class CleanSession implements ConnectedSession {
  readonly #options: CleanSessionOptions;

  constructor(options: CleanSessionOptions) {
    this.#options = options;
    options.host.register(this);
  }

  checkpoint(): void {
    const { way, client, failed } = this.#options;
    const to = { answered: () => {}, failed };
    way.run({ type: 'stand', client, connection: way.connection, next: [], sent: [], to });
  }

  /**
   * Notifies the owner of the session's shard only once the will is stored, so that the client's next connection waits
   * for the will on any node.
   */
  leave(): void {
    const { host, way, client } = this.#options;
    host.unregister(this);
    const nothing = { expiry: 0, hasWill: false, next: [], sent: [] };
    const leave = (): void =>
      way.run({ type: 'leave', client, connection: way.connection, ...nothing, to: IGNORE_REPLY });
    const stored = host.cleanups.wait(client, WILL_WAIT_MS);
    if (stored === undefined) leave();
    else void stored.then(leave);
  }
}
