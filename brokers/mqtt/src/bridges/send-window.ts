import type { Publish } from '../codec/packet/publish.ts';

/** After this many lost connections with only one message in flight, that message is set aside. */
const MAX_STRIKES = 2;

/**
 * What a bridge remembers between connections about outgoing messages that the other broker does not accept. They are
 * identified by their packet ids, which the local session keeps until they are acknowledged.
 */
export class Suspects {
  /** The last connection failed with messages in flight, so repeated messages are sent one at a time. */
  isProbing = false;
  readonly strikes: Map<number, number> = new Map();
  /** The monotonic times of the first and the latest refusal of each message that was set aside. */
  readonly #refusals = new Map<number, { readonly first: number; readonly last: number }>();

  refused(packetId: number, now: number): void {
    this.#refusals.set(packetId, { first: this.#refusals.get(packetId)?.first ?? now, last: now });
  }

  /** The time from a message's first refusal to its latest. */
  refusedForMs(packetId: number): number {
    const { first = 0, last = 0 } = this.#refusals.get(packetId) ?? {};
    return last - first;
  }

  forget(packetId: number): void {
    this.strikes.delete(packetId);
    this.#refusals.delete(packetId);
  }

  clear(): void {
    this.isProbing = false;
    this.strikes.clear();
    this.#refusals.clear();
  }
}

/**
 * Decides which outgoing message is sent next on one connection. It does no I/O.
 *
 * A refusal or a closed connection does not tell whether the message will ever be accepted: a full queue, a rate limit
 * or a revoked permission affects only some messages, and passes. So the message is set aside and tried again later,
 * and the messages after it continue.
 */
export class SendWindow {
  readonly #size: number;
  readonly #suspects: Suspects;
  #waiting: Publish[] = [];
  readonly #setAside: Publish[] = [];
  readonly #inFlight = new Map<number, Publish>();

  constructor(size: number, suspects: Suspects) {
    this.#size = size;
    this.#suspects = suspects;
  }

  /** Whether a further message would be sent at once. */
  get hasRoom(): boolean {
    return this.#waiting.length === 0 && this.#inFlight.size < this.#size;
  }

  get setAside(): readonly Publish[] {
    return this.#setAside;
  }

  get(packetId: number): Publish | undefined {
    return this.#inFlight.get(packetId);
  }

  add(packet: Publish): void {
    if (!packet.dup) this.#suspects.forget(packet.packetId);
    (this.#strikesOf(packet) >= MAX_STRIKES ? this.#setAside : this.#waiting).push(packet);
  }

  /** Takes the next message to send, if one may be sent now. */
  next(): Publish | undefined {
    const [packet] = this.#waiting;
    if (packet === undefined) return undefined;
    const [oldest] = this.#inFlight.values();
    const isFull = packet.qos > 0 && this.#inFlight.size >= this.#size;
    if (oldest !== undefined && (isFull || this.#goesAlone(oldest) || this.#goesAlone(packet))) return undefined;
    this.#waiting.shift();
    if (packet.qos > 0) this.#inFlight.set(packet.packetId, packet);
    return packet;
  }

  /** The exchange of a message has ended. */
  settled(packetId: number): void {
    if (this.#inFlight.delete(packetId)) this.#suspects.forget(packetId);
  }

  /** The other broker answered with an error that may pass. */
  setAsideRefused(packet: Publish): void {
    this.#inFlight.delete(packet.packetId);
    this.#setAside.push(packet);
  }

  /** Those that ended the fewest connections go first, so that one that always does cannot keep the others back. */
  retrySetAside(): void {
    const retried = this.#setAside.splice(0).sort((a, b) => this.#strikesOf(a) - this.#strikesOf(b));
    this.#waiting = [...retried, ...this.#waiting];
  }

  /** The other side ended the connection. */
  failed(now: number): void {
    const [packet, second] = this.#inFlight.values();
    if (packet === undefined) return;
    this.#suspects.isProbing = true;
    if (second !== undefined) return;
    this.#suspects.strikes.set(packet.packetId, this.#strikesOf(packet) + 1);
    if (this.#strikesOf(packet) >= MAX_STRIKES) this.#suspects.refused(packet.packetId, now);
  }

  #strikesOf({ packetId }: Publish): number {
    return this.#suspects.strikes.get(packetId) ?? 0;
  }

  #goesAlone({ dup, qos }: Publish): boolean {
    return qos > 0 && dup && this.#suspects.isProbing;
  }
}
