import type { Services } from '../frontend.ts';
import type { Caller } from '../model/port.ts';
import { Leases } from './leases.ts';

/** Clients send a heartbeat every ten seconds. */
const SESSION_TIMEOUT_MS = 120_000;
const MAX_HALF_TOPICS = 1024;

/** Why a session ended. `left` means that the client announced its shutdown. */
export type EndReason = 'left' | 'ended';

/**
 * The state of a producer or consumer on one connection. No request depends on an earlier one, because it may reach any
 * node.
 */
export class Session {
  readonly clientId: string;
  /** The monotonic time at which the session began. */
  readonly since: number;
  readonly leases: Leases;
  /** The caller of the latest request. */
  caller: Caller;
  isNamespaceReported = false;
  readonly #services: Services;
  readonly #unregister: () => void;
  readonly #calls = new Set<(how: EndReason) => void>();
  readonly #halfTopics = new Set<string>();
  #seenAt: number;
  #hasEnded = false;

  constructor(clientId: string, caller: Caller, services: Services, forget: () => void) {
    this.clientId = clientId;
    this.caller = caller;
    this.since = services.ctx.clock.monotonic();
    this.leases = new Leases(services);
    this.#seenAt = this.since;
    this.#services = services;
    this.#unregister = forget;
  }

  touch(caller: Caller): void {
    this.caller = caller;
    this.#seenAt = this.#services.ctx.clock.monotonic();
  }

  /**
   * Records that the client sent a half (transactional) message to the topic. A producer need not list its topics in
   * its settings.
   */
  addHalfMessageTopic(topic: string): void {
    if (this.#halfTopics.size < MAX_HALF_TOPICS) this.#halfTopics.add(topic);
  }

  hasSentHalfTo(topic: string): boolean {
    return this.#halfTopics.has(topic);
  }

  /**
   * Registers `end` to be called when the session ends, for long-lived calls.
   * @returns a function that unregisters it
   */
  whenEnded(end: (how: EndReason) => void): () => void {
    if (this.#hasEnded) end('ended');
    else this.#calls.add(end);
    return () => this.#calls.delete(end);
  }

  sweep(now: number): void {
    const isValid = this.#services.ctx.authenticator.isValid(this.caller.principal);
    if (!isValid || now - this.#seenAt >= SESSION_TIMEOUT_MS) this.end();
    else this.leases.renew(this.caller, now);
  }

  /**
   * Ends the session. Its messages stay invisible until their leases expire, because the client may still acknowledge
   * them over another connection.
   */
  end(how: EndReason = 'ended'): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#unregister();
    for (const end of this.#calls) end(how);
    this.#calls.clear();
  }
}
