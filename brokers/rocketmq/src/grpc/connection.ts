import type { Duplex } from 'node:stream';
import type { ClientLog, Peer } from '@robustmq/broker-common/internal/net';
import type { Services } from '../frontend.ts';
import type { Caller } from '../model/port.ts';
import { PullTurns } from '../pull-turns.ts';
import { Session } from './session.ts';
import { GrpcRefusal } from './status.ts';

/** The maximum number of clients per connection. All clients of a Node.js process share one connection. */
const MAX_CLIENTS = 1024;
/** How many requests are received concurrently. Flow control holds the others at 64 KiB each. */
const MAX_CONCURRENT_READS = 32;
/** Calls that may wait for the connection's first login. Each may have sent 64 KiB meanwhile. */
const MAX_CALLS_BEFORE_LOGIN = 64;
/** The time allowed for the TLS handshake, HTTP/2 setup and the first login. */
const LOGIN_TIMEOUT_MS = 30_000;
/** The part of the response pool that one connection may leave unread. */
const MAX_UNSENT_FRACTION = 1 / 4;

/** One HTTP/2 connection, and the clients that use it. */
export class Connection {
  readonly peer: Peer;
  readonly log: ClientLog;
  /** Response bytes that the client has not read yet. */
  #unsentBytes = 0;
  readonly #turns: PullTurns;
  readonly #stream: Duplex;
  readonly #services: Services;
  readonly #sessions = new Map<string, Session>();
  readonly #waiting = new Set<() => void>();
  #activeReads = 0;
  #loggingIn = 0;
  #loginDeadline: number;

  constructor(stream: Duplex, peer: Peer, log: ClientLog, services: Services) {
    this.peer = peer;
    this.log = log;
    this.#stream = stream;
    this.#services = services;
    this.#turns = new PullTurns(services.responses, services.ctx.clock, () => this.#unsentBytes);
    this.#loginDeadline = services.ctx.clock.monotonic() + LOGIN_TIMEOUT_MS;
  }

  get sessions(): Iterable<Session> {
    return this.#sessions.values();
  }

  /** Whether the client must read its responses before it may poll again. */
  get isBehind(): boolean {
    return this.#unsentBytes > MAX_UNSENT_FRACTION * this.#services.responses.limit || this.#turns.isFull;
  }

  /** @param bytes negative once the client has read them */
  countUnsent(bytes: number): void {
    this.#unsentBytes += bytes;
    if (bytes > 0) this.#services.responses.holders.add(this.#turns);
    else this.#turns.update();
  }

  /** Resolves when a poll may take messages, with a function that ends its turn and may be called again. */
  async takeTurn(instances: string): Promise<() => void> {
    let leave: (() => void) | undefined = await this.#turns.enter(instances);
    return () => {
      leave?.();
      leave = undefined;
      this.#turns.update();
    };
  }

  /** @throws GrpcRefusal */
  async logIn(login: () => Promise<Caller>): Promise<Caller> {
    if (Number.isFinite(this.#loginDeadline) && this.#loggingIn >= MAX_CALLS_BEFORE_LOGIN)
      throw new GrpcRefusal(
        'TOO_MANY_REQUESTS',
        `${MAX_CALLS_BEFORE_LOGIN} calls are waiting for the login: try again`,
      );
    this.#loggingIn++;
    try {
      return await login();
    } finally {
      this.#loggingIn--;
    }
  }

  /** @throws GrpcRefusal */
  session(caller: Caller, clientId: string): Session {
    this.#loginDeadline = Number.POSITIVE_INFINITY;
    const key = `${caller.principal.name}\n${clientId}`;
    let session = this.#sessions.get(key);
    if (session === undefined) {
      if (this.#sessions.size >= MAX_CLIENTS)
        throw new GrpcRefusal('TOO_MANY_REQUESTS', `a connection has at most ${MAX_CLIENTS} clients: shut some down`);
      session = new Session(clientId, caller, this.#services, () => this.#sessions.delete(key));
      this.#sessions.set(key, session);
    }
    session.touch(caller);
    return session;
  }

  /**
   * Calls `read` once another request may be received.
   * @returns a function to call when the request has arrived or is cancelled
   */
  scheduleRead(read: () => void): () => void {
    let hasSlot = false;
    const begin = (): void => {
      hasSlot = true;
      this.#activeReads++;
      read();
    };
    if (this.#activeReads < MAX_CONCURRENT_READS) begin();
    else this.#waiting.add(begin);
    return () => {
      if (this.#waiting.delete(begin) || !hasSlot) return;
      hasSlot = false;
      this.#activeReads--;
      const [next] = this.#waiting;
      if (next !== undefined && this.#waiting.delete(next)) next();
    };
  }

  /** Applies the timeouts that are due at this monotonic time. */
  sweep(now: number): void {
    if (now >= this.#loginDeadline) this.destroy();
    for (const session of this.#sessions.values()) session.sweep(now);
  }

  /** Ends waiting calls. Resolves when the connection has closed. */
  drain(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#stream.once('close', () => resolve()));
    if (Number.isFinite(this.#loginDeadline)) this.#stream.destroy();
    for (const session of this.#sessions.values()) session.end();
    this.#turns.stop();
    return closed;
  }

  destroy(): void {
    this.#stream.destroy();
    for (const session of this.#sessions.values()) session.end();
    this.#turns.stop();
  }
}
