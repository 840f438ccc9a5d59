import type { Clock, RobustError } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { ConnectedSession } from './checkpoints.ts';
import { RELEASE_MS } from './gateway.ts';
import { IGNORE_REPLY, type SessionChannel } from './session-channel.ts';
import type { SessionHost } from './session-host.ts';

/**
 * How long to wait for the will to be stored. It must be shorter than `RELEASE_MS`, the time that a new connection
 * waits for this one to leave: after that, the owner of the session's shard would publish the will a second time.
 */
const WILL_WAIT_MS = 0.75 * RELEASE_MS;

export interface CleanSessionOptions {
  readonly host: SessionHost;
  readonly clock: Clock;
  readonly way: SessionChannel;
  readonly client: string;
  /** Called when another connection has taken the client id. */
  failed(failure: RobustError): void;
}

/** Represents, on the client's node, a session that ends with its connection. */
export class CleanSession implements ConnectedSession {
  readonly #options: CleanSessionOptions;
  #isWillLate = false;
  #isTakenOver = false;
  #hasLeft = false;

  constructor(options: CleanSessionOptions) {
    this.#options = options;
    options.host.checkpoints.register(this, false);
  }

  get isStored(): boolean {
    return this.#options.way.isStored?.() === true;
  }

  checkpoint(): void {
    const { way, client, failed } = this.#options;
    const to = { answered: () => {}, failed };
    way.run({ type: 'stand', client, connection: way.connection, next: [], sent: [], to });
  }

  /**
   * Notifies the owner of the session's shard only once the will's outcome is known. The client's next connection then
   * waits for the will on any node, and the owner takes over a will that is not `published`.
   */
  leave(published?: Promise<boolean>): void {
    const { host, way, clock } = this.#options;
    host.checkpoints.unregister(this);
    if (published === undefined) {
      this.#notifyOwner(false);
      return;
    }
    void published.then((isDone) => this.#notifyOwner(!isDone));
    void settlesWithin(clock, WILL_WAIT_MS, published).then((isInTime) => {
      if (isInTime) return;
      this.#isWillLate = true;
      way.abandon?.();
      if (this.#isTakenOver) this.#notifyOwner(false);
    });
  }

  /** The client has connected again, possibly after this connection ended. */
  takenOver(): void {
    this.#isTakenOver = true;
    if (this.#isWillLate) this.#notifyOwner(false);
  }

  #notifyOwner(hasWill: boolean): void {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    const { way, client } = this.#options;
    const nothing = { expiry: 0, next: [], sent: [] };
    way.run({ type: 'leave', client, connection: way.connection, hasWill, ...nothing, to: IGNORE_REPLY });
  }
}
