import type { Publish } from '../codec/packet/publish.ts';
import type { NamePermits } from './name-permits.ts';
import type { Refusals } from './refusals.ts';
import { MAX_WINDOW } from './settings.ts';

/** A name without a permit costs a round trip. Up to this many waiting names keep their order all the same. */
const MAX_ORDERED_NAMES = 4;

/**
 * Decides which outgoing message is sent next on one connection. It does no I/O. A message that the other broker may
 * yet accept is set aside and tried again later, and the messages after it continue.
 */
export class SendWindow {
  /** An answer is overdue, so other names do not wait for it. */
  isLate = false;
  readonly #size: number;
  readonly #refusals: Refusals;
  readonly #permits: NamePermits | undefined;
  #waiting: Publish[] = [];
  readonly #setAside: Publish[] = [];
  readonly #inFlight = new Map<number, Publish>();
  /** The retained messages that are not accepted yet, by packet id, in the order of the log. */
  readonly #retained = new Map<number, Publish>();

  constructor(size: number, refusals: Refusals, permits?: NamePermits) {
    this.#permits = permits;
    this.#size = size;
    this.#refusals = refusals;
  }

  /** Whether a further message could be sent at once. */
  get hasRoom(): boolean {
    const [first] = this.#waiting;
    if (this.#inFlight.size >= this.#size) return false;
    return first === undefined || (this.#waiting.length < MAX_WINDOW && this.#permits?.mustWait(first) === true);
  }

  get setAside(): readonly Publish[] {
    return this.#setAside;
  }

  /** The message that has been in flight longest. */
  get oldest(): Publish | undefined {
    return this.#inFlight.values().next().value;
  }

  get(packetId: number): Publish | undefined {
    return this.#inFlight.get(packetId);
  }

  add(packet: Publish, now: number): void {
    if (packet.retain && packet.qos > 0) this.#retained.set(packet.packetId, packet);
    if (packet.qos > 0 && this.#refusals.mayClose(packet)) this.putAside(packet, now);
    else this.#waiting.push(packet);
  }

  /** Removes the waiting messages of QoS 0. */
  takeQos0(): Publish[] {
    const taken = this.#waiting.filter(({ qos }) => qos === 0);
    this.#waiting = this.#waiting.filter(({ qos }) => qos > 0);
    return taken;
  }

  addFirst(packets: readonly Publish[]): void {
    this.#waiting.unshift(...packets);
  }

  /** Takes the next message to send, if one may be sent now. */
  next(): Publish | undefined {
    const at = this.#nextIndex();
    const packet = this.#waiting[at];
    if (packet === undefined) return undefined;
    const { oldest } = this;
    const isFull = packet.qos > 0 && this.#inFlight.size >= this.#size;
    if (oldest !== undefined && (isFull || this.#goesAlone(oldest) || this.#goesAlone(packet))) return undefined;
    this.#waiting.splice(at, 1);
    if (packet.qos > 0) this.#inFlight.set(packet.packetId, packet);
    else if (packet.retain) this.#supersedeBefore(packet, [...this.#setAside, ...this.#inFlight.values()]);
    return packet.retain && this.#refusals.isSuperseded(packet) ? { ...packet, retain: false } : packet;
  }

  accepted(packet: Publish): void {
    this.#refusals.accepted(packet);
    if (!this.#retained.has(packet.packetId)) return;
    this.#supersedeBefore(packet, this.#retained.values());
    this.#retained.delete(packet.packetId);
  }

  /** The exchange of a message has ended. */
  settled(packetId: number): void {
    this.#retained.delete(packetId);
    if (this.#inFlight.delete(packetId)) this.#refusals.forget(packetId);
  }

  putAside(packet: Publish, now: number): void {
    this.#inFlight.delete(packet.packetId);
    this.#refusals.setAside(packet, now);
    this.#setAside.push(packet);
  }

  /**
   * Those that were overtaken go first, because their next refusal is conclusive. Then come those that ended the fewest
   * connections, so that one that always does cannot keep the others back.
   */
  retrySetAside(): void {
    const rank = (packet: Publish): number =>
      this.#refusals.isOvertaken(packet) ? 0 : this.#refusals.strikesOf(packet);
    this.#waiting = [...this.#setAside.splice(0).sort((a, b) => rank(a) - rank(b)), ...this.#waiting];
  }

  /** The other side ended the connection. @returns whether that counts against a message that holds others back */
  failed(now: number, isDenied = false): boolean {
    const { oldest } = this;
    if (oldest === undefined) return false;
    this.#refusals.isProbing = true;
    if (this.#inFlight.size > 1) return false;
    if (isDenied) {
      this.#refusals.denied = oldest.packetId;
      return true;
    }
    const wasSetAside = this.#refusals.mayClose(oldest);
    this.#refusals.refused(oldest, 'closed', now);
    return !wasSetAside;
  }

  #nextIndex(): number {
    const at = this.#waiting.findIndex((packet) => !this.#permits?.mustWait(packet));
    return at <= 0 || this.isLate || new Set(this.#waiting.map(({ topic }) => topic)).size > MAX_ORDERED_NAMES
      ? at
      : -1;
  }

  #supersedeBefore(packet: Publish, others: Iterable<Publish>): void {
    for (const other of others) {
      if (other === packet) return;
      if (other.retain && other.topic === packet.topic) this.#refusals.supersede(other);
    }
  }

  #goesAlone(packet: Publish): boolean {
    return packet.qos > 0 && this.#refusals.isProbing && (packet.dup || this.#refusals.mayClose(packet));
  }
}
