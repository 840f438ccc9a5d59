import type { RobustError } from '@robustmq/core';
import { RELEASE_MS } from './gateway.ts';
import type { Connected, SessionHost } from './session-host.ts';
import { NOBODY, type SessionWay } from './way.ts';

/** Shorter than a new connection waits for this one to leave: after that, the owner would publish the will again. */
const WILL_WAIT_MS = 0.75 * RELEASE_MS;

export interface BriefSessionOptions {
  readonly host: SessionHost;
  readonly way: SessionWay;
  readonly client: string;
  /** Another connection has the client id. */
  failed(failure: RobustError): void;
}

/** In a cluster: a connection's side of a session that ends with it. */
export class BriefSession implements Connected {
  readonly #options: BriefSessionOptions;

  constructor(options: BriefSessionOptions) {
    this.#options = options;
    options.host.came(this);
  }

  note(): void {
    const { way, client, failed } = this.#options;
    const to = { answered: () => {}, failed };
    way.run({ type: 'stand', client, connection: way.connection, next: [], sent: [], to });
  }

  /** The owner hears of it once the will is stored, so the client's next connection waits for the will on any node. */
  leave(): void {
    const { host, way, client } = this.#options;
    host.left(this);
    const nothing = { expiry: 0, hasWill: false, next: [], sent: [] };
    const leave = (): void => way.run({ type: 'leave', client, connection: way.connection, ...nothing, to: NOBODY });
    const stored = host.cleanups.wait(client, WILL_WAIT_MS);
    if (stored === undefined) leave();
    else void stored.then(leave);
  }
}
