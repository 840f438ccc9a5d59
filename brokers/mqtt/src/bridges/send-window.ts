import type { Publish } from '../codec/packet/publish.ts';

/** After this many failures with only one message in flight, later messages are tried first. */
const MAX_STRIKES = 2;

/**
 * What a bridge remembers between connections about outgoing messages that may be the reason why the other broker
 * fails. They are identified by their packet ids, which the local session keeps until they are acknowledged.
 */
export class Suspects {
  /** The last connection failed with messages in flight, so repeated messages are sent one at a time. */
  isProbing = false;
  readonly strikes: Map<number, number> = new Map();
  /** Messages that failed again directly after the other broker had accepted a later one. */
  readonly convicted: Set<number> = new Set();

  forget(packetId: number): void {
    this.strikes.delete(packetId);
    this.convicted.delete(packetId);
  }

  clear(): void {
    this.isProbing = false;
    this.strikes.clear();
    this.convicted.clear();
  }
}

/**
 * Decides which outgoing message is sent next on one connection. It does no I/O.
 *
 * A broker that closes the connection, or answers "quota exceeded", may be rejecting this one message or may be unable
 * to store any. Dropping the message in the second case would lose it. So a message that keeps failing is set aside and
 * is given up only if the broker accepts a later one and then fails on it again.
 */
export class SendWindow {
  readonly #size: number;
  readonly #suspects: Suspects;
  #waiting: Publish[] = [];
  readonly #setAside: Publish[] = [];
  readonly #inFlight = new Map<number, Publish>();
  /** Suspects that are being tried again, and whether the broker had just accepted another message. */
  readonly #onTrial = new Map<number, boolean>();

  constructor(size: number, suspects: Suspects) {
    this.#size = size;
    this.#suspects = suspects;
  }

  /** Whether a further message would be sent at once. */
  get hasRoom(): boolean {
    return this.#waiting.length === 0 && this.#inFlight.size < this.#size;
  }

  get hasSetAside(): boolean {
    return this.#setAside.length > 0;
  }

  get(packetId: number): Publish | undefined {
    return this.#inFlight.get(packetId);
  }

  add(packet: Publish): void {
    if (!packet.dup) this.#suspects.forget(packet.packetId);
    const isSuspect = (this.#suspects.strikes.get(packet.packetId) ?? 0) >= MAX_STRIKES;
    (isSuspect ? this.#setAside : this.#waiting).push(packet);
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
  settled(packetId: number, isAccepted: boolean): void {
    if (!this.#inFlight.delete(packetId)) return;
    this.#suspects.forget(packetId);
    this.#onTrial.delete(packetId);
    if (isAccepted) this.retrySetAside(true);
  }

  /** `isHealthy`: the other broker has just accepted a message. */
  retrySetAside(isHealthy: boolean): void {
    if (this.#setAside.length === 0) return;
    for (const { packetId } of this.#setAside) this.#onTrial.set(packetId, isHealthy);
    this.#waiting = [...this.#setAside.splice(0), ...this.#waiting];
  }

  /** The other broker closed the connection, or refused a message for a reason that may pass. */
  failed(): void {
    const [packetId, second] = this.#inFlight.keys();
    if (packetId === undefined) return;
    const { strikes, convicted } = this.#suspects;
    this.#suspects.isProbing = true;
    if (second !== undefined) return;
    strikes.set(packetId, (strikes.get(packetId) ?? 0) + 1);
    if (this.#onTrial.get(packetId) === true) convicted.add(packetId);
  }

  #goesAlone({ dup, qos }: Publish): boolean {
    return qos > 0 && ((dup && this.#suspects.isProbing) || this.#setAside.length > 0);
  }
}
