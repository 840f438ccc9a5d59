/**
 * The outgoing side of a bridge, as a state machine with one {@link OutgoingMessage} for each packet id. It has no
 * socket, timer or storage, and outlives connections. Events come in as calls, and effects leave through the port.
 */
import { lruSet } from '@robustmq/broker-common/internal';
import type { Puback } from '../../codec/packet/puback.ts';
import type { Publish } from '../../codec/packet/publish.ts';
import type { Pubrec } from '../../codec/packet/pubrec.ts';
import { REASON } from '../../codec/reason-codes.ts';
import { FAILURE } from '../../session/session.ts';
import { EMPTY_PUBLISH } from '../client-codec.ts';
import { MAX_WINDOW } from '../settings.ts';
import { isSuspect, type OutgoingMessage, type Refusal, type State } from './message.ts';
import { type Ending, Refusals } from './refusals.ts';

/** The first delay before a message is tried again. */
export const RETRY_MS = 1000;
/** The link must answer these just before a suspect is sent. One that fails by itself breaks at them too. */
const PINGS = 16;
/** How long an accepted message shows that its name is permitted. */
const PERMIT_MS = 5000;
/** A name without a permit costs a round trip. Up to this many waiting names keep their order all the same. */
const MAX_ORDERED_NAMES = 4;
/** QoS 2 messages that were in flight when a connection ended cannot be held, so they must leave room for others. */
const MAX_IN_DOUBT = MAX_WINDOW - 32;
const STATE_AFTER = { retry: 'retrying', hold: 'holding', 'dead-letter': 'dead-lettering' } as const;

/** One connection, and the local session that takes part in it. */
export interface OutgoingPort {
  /** The number of messages that may be in flight. */
  readonly window: number;
  /** MQTT 3.1.1 has no refusals. */
  readonly hasRefusals: boolean;
  readonly hasQos2: boolean;
  readonly maxRetryMs: number;
  isWritable(): boolean;
  publish(packet: Publish): void;
  ping(): void;
  /** If earlier messages with its name are held: the answer to the latest attempt at those. */
  behindHeld(message: OutgoingMessage): 'refused' | 'accepted' | 'unknown' | undefined;
  precedesHeld(message: OutgoingMessage, name: string): boolean;
  /** Whether the local session has yet to offer messages from before the held ones with this name. */
  isCatchingUp(name: string): boolean;
  accepted(): void;
  refused(packet: Publish, reason: number): void;
  /** A message of QoS 0 was not sent before the connection ended. */
  dropped(packet: Publish): void;
  /** These two store the message, and then call {@link Outgoing.stored}. One that cannot be held is offered again. */
  hold(message: OutgoingMessage): void;
  deadLetter(message: OutgoingMessage, refusal: Refusal): void;
  /** Frees the message in the local session. If `needsRelease`, that then sends a PUBREL until it is answered. */
  end(message: OutgoingMessage, needsRelease: boolean): void;
}

export class Outgoing {
  readonly refusals: Refusals;
  readonly #messages = new Map<number, OutgoingMessage>();
  /** The messages that are `queued` or `retrying`, by position. Those of QoS 0 are only here. */
  #line: OutgoingMessage[] = [];
  /** The messages that are `sent` or `releasing`, oldest first. */
  readonly #inFlight = new Set<OutgoingMessage>();
  #port: OutgoingPort | undefined;
  /** By name: until when it counts as permitted. */
  readonly #permits = new Map<string, number>();
  #positions = 0;
  /** While the link shows that it holds, before a suspect is sent. */
  #proof: { readonly message: OutgoingMessage; pings: number } | undefined;
  /** After a connection was lost with messages in flight, the window grows from 1. A culprit thus ends up alone. */
  #slowWindow = Infinity;
  /** Whether it knows every message that the local session has sent. */
  #hasHistory = false;

  constructor(dropRefusedAfterMs?: number) {
    this.refusals = new Refusals(dropRefusedAfterMs);
  }

  /** The message that has been in flight longest. */
  get oldest(): OutgoingMessage | undefined {
    return this.#inFlight.values().next().value;
  }

  /** Whether a message waits for the other broker, or to be stored. */
  get isWaiting(): boolean {
    return this.#all().some(({ state }) => state !== 'awaited');
  }

  /** When {@link pump} is due without another event. */
  wakeAt(now: number): number {
    const times = this.#line.flatMap(({ state, at }) => (state === 'retrying' && at > now ? at : []));
    // the local session does not say when it has caught up
    return Math.min(...times, this.#line.some(({ isHeld }) => isHeld) ? now + RETRY_MS : Infinity);
  }

  /** Whether the message waits for a retry, or behind one that does. */
  isDeferred(packetId: number): boolean {
    const { state, packet } = this.#messages.get(packetId) ?? {};
    return state === 'retrying' || this.#line.some((one) => blocksName(one) && one.packet.topic === packet?.topic);
  }

  hasDeferredRetained(name: string): boolean {
    return this.#line.some(({ packet }) => packet.retain && packet.topic === name && this.isDeferred(packet.packetId));
  }

  /** `packetIds` are those that the local session has in flight. */
  connected(port: OutgoingPort, packetIds: ReadonlySet<number>): void {
    this.#port = port;
    this.#permits.clear();
    this.#line = [];
    this.#inFlight.clear();
    this.#proof = undefined;
    // another node or an earlier process may have sent them
    for (const packetId of this.#hasHistory ? [] : packetIds) this.#placeholder(packetId).isInDoubt = true;
    this.#hasHistory = true;
    for (const [packetId, message] of this.#messages)
      if (packetIds.has(packetId)) message.state = 'awaited';
      else this.#messages.delete(packetId);
  }

  /** The local session offers a message. Without `packet` it is not passed on; `too_large` makes it a dead letter. */
  offer(original: Publish, packet: Publish | 'too_large' | undefined, isHeld: boolean, now: number): void {
    const known = this.#messages.get(original.packetId);
    const isReturned = known?.state === 'holding';
    const message = known !== undefined && (isReturned || original.dup) ? known : newMessage(original);
    const current = typeof packet === 'object' ? packet : original;
    Object.assign(message, { state: 'queued', original, packet: current, isHeld });
    if (!isReturned) message.position = ++this.#positions;
    else message.refusal = undefined;
    message.isAhead ||= !isHeld && this.#port?.precedesHeld(message, original.topic) === true;
    if (original.qos > 0) this.#messages.set(original.packetId, message);
    if (packet === undefined) this.#end(message);
    else if (packet === 'too_large') this.#refused(message, REASON.packetTooLarge, now);
    else if (packet.qos === 0 && original.qos > 0) {
      this.#end(message);
      this.#enqueue({ ...newMessage(packet), position: message.position });
    } else if (
      message.refusal !== undefined &&
      (message.refusal.verdict !== 'retry' || isSuspect(message) || isDeniedAhead(message))
    )
      this.#follow(message, now);
    else this.#enqueue(message);
  }

  /** Sends what can be sent now. @returns whether a further message could be sent at once */
  pump(now: number): boolean {
    const port = this.#port;
    if (port === undefined) return false;
    this.#queueDue(now);
    const isBehind = (one: OutgoingMessage): boolean => port.behindHeld(one) !== undefined;
    for (const message of this.refusals.makeRoom(this.#line, this.#messages, isBehind, now)) this.#hold(message, port);
    while (port.isWritable()) {
      const message = this.#proof?.message ?? this.#next(port, now);
      if (message === undefined)
        return this.#inFlight.size < port.window && this.#line.filter(({ isHeld }) => !isHeld).length < MAX_WINDOW;
      const { packet } = message;
      const mayHold =
        packet.qos > 0 && !message.mustBeResent && !message.isAhead && !this.refusals.mayOvertake(message, now);
      if (mayHold && port.behindHeld(message) !== undefined) this.#hold(message, port);
      else if (this.#proof === undefined && this.refusals.skips(message, now)) {
        this.#leaveLine(message, 'dead-lettering');
        port.deadLetter(message, 'closed');
      } else if (this.#maySend(message, port)) this.#send(message, port, now);
      else break;
    }
    return false;
  }

  pinged(): void {
    if (this.#proof !== undefined) this.#proof.pings--;
  }

  answered({ type, packetId, reason }: Puback | Pubrec, now: number): void {
    const message = this.#messages.get(packetId);
    if (message?.state !== 'sent') return;
    const isDenied = reason === REASON.notAuthorized;
    this.refusals.answered(message, reason, this.#messages.values(), now);
    for (const other of isDenied && message.isInDoubt ? this.#line : [])
      other.mustBeResent ||= other.isInDoubt && other.packet.qos === 2 && other.packet.topic === message.packet.topic;
    message.mustBeResent = false;
    const isPermitted = !isDenied && this.#port?.behindHeld(message) === undefined;
    lruSet(this.#permits, message.packet.topic, isPermitted ? now + PERMIT_MS : 0, MAX_WINDOW);
    this.#inFlight.delete(message);
    this.#slowWindow++;
    if (reason >= FAILURE) this.#refused(message, reason, now);
    else {
      this.#passed(message);
      message.refusal = undefined;
      this.#end(message, type === 'pubrec' && message.packet.qos === 2);
    }
  }

  /** The local session sends a PUBREL, perhaps for a message of an earlier connection. */
  released(packetId: number): void {
    this.#inFlight.add(Object.assign(this.#placeholder(packetId), { state: 'releasing' }));
  }

  /** The other broker has sent a PUBCOMP. @returns whether it was expected */
  completed(packetId: number): boolean {
    const message = this.#messages.get(packetId);
    return message?.state === 'releasing' && this.#inFlight.delete(message) && this.#messages.delete(packetId);
  }

  /** A message that was `holding` or `dead-lettering` is stored. */
  stored({ packetId }: Publish): void {
    const message = this.#messages.get(packetId);
    if (message?.state === 'holding' || message?.state === 'dead-lettering') this.#end(message);
  }

  /** `local`: the cause is unrelated to any message. */
  closed(cause: 'peer' | 'denied' | 'local', now: number): Ending {
    const sent = [...this.#inFlight].filter(({ state }) => state === 'sent');
    for (const message of this.#inFlight) message.isInDoubt = true;
    this.#hasHistory = cause !== 'local';
    if (sent.length > 0) this.#slowWindow = 1;
    for (const { packet } of this.#line) if (packet.qos === 0) this.#port?.dropped(packet);
    const isAlone = this.#inFlight.size === 1;
    return this.refusals.closed(cause, { sent, isAlone, line: this.#line, all: this.#all() }, now);
  }

  /** The message with this id, or a substitute if only the id is known. */
  #placeholder(packetId: number): OutgoingMessage {
    const message = this.#messages.get(packetId) ?? newMessage({ ...EMPTY_PUBLISH, qos: 2, packetId });
    this.#messages.set(packetId, message);
    return message;
  }

  #all(): OutgoingMessage[] {
    return [...this.#messages.values()];
  }

  #hold(message: OutgoingMessage, port: OutgoingPort): void {
    if (this.#proof?.message === message) this.#proof = undefined;
    this.#leaveLine(message, 'holding');
    message.refusal = undefined;
    port.hold(message);
  }

  #refused(message: OutgoingMessage, answer: number, now: number): void {
    this.#port?.refused(message.packet, answer);
    this.refusals.refused(message, answer, this.#all(), now);
    this.#follow(message, now);
  }

  /** Carries out the verdict of the message's latest refusal. */
  #follow(message: OutgoingMessage, now: number): void {
    const [port, { refusal }] = [this.#port, message];
    if (port === undefined || refusal === undefined) return;
    message.state = STATE_AFTER[refusal.verdict];
    // waiting as long as the refusal has lasted doubles the delay each time
    const delayMs = Math.min(Math.max(RETRY_MS, now - refusal.since), port.maxRetryMs);
    // a suspect lets the link hold, and other names pass, for as long as it took to break
    message.at = now + (refusal.answer === 'closed' && !message.finding ? message.exposureMs : delayMs);
    if (refusal.verdict === 'dead-letter') port.deadLetter(message, refusal.answer);
    else if (refusal.verdict === 'hold') port.hold(message);
    else this.#enqueue(message);
  }

  /**
   * Of those that end connections, one is tried at a time. One that was overtaken goes at once, because its next strike
   * is conclusive. Otherwise they take turns, so that one that always fails cannot keep the others back.
   */
  #queueDue(now: number): void {
    const isUrgent = (one: OutgoingMessage): boolean => this.refusals.isBeingProven(one);
    const rank = (one: OutgoingMessage): number => (isUrgent(one) ? -1 : one.finding ? one.strikes : 0);
    const blocked = new Set<string>();
    let first: OutgoingMessage | undefined;
    for (const message of this.#line) {
      if (message.state !== 'retrying') continue;
      const isDue = message.at <= now || message.refusal === undefined;
      if (!isSuspect(message)) message.state = isDue ? 'queued' : 'retrying';
      else if (!blocked.has(message.packet.topic) && (isDue || isUrgent(message)))
        first = first !== undefined && rank(first) <= rank(message) ? first : message;
      if (blocksName(message)) blocked.add(message.packet.topic);
    }
    const isTried = (message: OutgoingMessage): boolean => message.state !== 'retrying' && isSuspect(message);
    if (first !== undefined && ![...this.#line, ...this.#inFlight].some(isTried)) first.state = 'queued';
  }

  /** The first message that does not wait for an earlier one with its name. */
  #next(port: OutgoingPort, now: number): OutgoingMessage | undefined {
    // held messages are older than the others with their name, although they join the line later
    const keyOf = ({ isHeld, packet }: OutgoingMessage): string => `${isHeld} ${packet.topic}`;
    let blocked: Set<string> | undefined;
    let suspect: OutgoingMessage | undefined;
    for (const message of this.#line) {
      const { state, packet } = message;
      if (this.refusals.mayOvertake(message, now)) return message;
      if (packet.qos > 0 && blocked?.has(keyOf(message))) continue;
      const waits = suspect !== undefined && packet.qos > 0 && this.refusals.waitsFor(suspect, message, now);
      if (blocksName(message) && !message.finding) suspect ??= message;
      if (waits || blocksName(message) || this.#waitsForHeld(message, port) || this.#hasEarlier(message, port))
        blocked = (blocked ?? new Set()).add(keyOf(message));
      else if (state === 'retrying') continue;
      else if (!port.hasRefusals || !this.#lacksPermit(packet, now)) return message;
      else if (
        now - (this.oldest?.at ?? now) < RETRY_MS &&
        new Set(this.#line.map((one) => one.packet.topic)).size <= MAX_ORDERED_NAMES
      )
        break;
    }
    return undefined;
  }

  /** Whether a held message follows one that has stayed in the window. After a restart, that one's name is unknown. */
  #hasEarlier({ isHeld, packet: { topic } }: OutgoingMessage, port: OutgoingPort): boolean {
    const isEarlier = (one: OutgoingMessage): boolean =>
      one.state === 'awaited' && (one.position === 0 || one.packet.topic === topic)
        ? port.precedesHeld(one, topic)
        : one.isAhead === true && one.packet.topic === topic;
    return isHeld && (port.isCatchingUp(topic) || this.#all().some(isEarlier));
  }

  /** While the held messages of a busy name are being sent, it must stop adding to them. */
  #waitsForHeld(message: OutgoingMessage, port: OutgoingPort): boolean {
    if (message.packet.qos === 0 || message.isAhead || port.behindHeld(message) !== 'accepted') return false;
    return this.#line.filter(({ isHeld }) => !isHeld).length < MAX_WINDOW / 2;
  }

  /** Otherwise a permission that returns between two messages of a name would let the second overtake the first. */
  #lacksPermit({ topic }: Publish, now: number): boolean {
    if (now < (this.#permits.get(topic) ?? 0)) return false;
    return [...this.#inFlight].some(({ state, packet }) => state === 'sent' && packet.topic === topic);
  }

  #maySend(message: OutgoingMessage, port: OutgoingPort): boolean {
    const { oldest, refusals } = this;
    if (oldest !== undefined) {
      const limit = message.packet.qos === 2 && !port.hasRefusals ? MAX_IN_DOUBT : Infinity;
      const hasRoom =
        this.#inFlight.size < Math.min(port.window, this.#slowWindow, limit) && !refusals.goesAlone(message);
      return !refusals.goesAlone(oldest) && (message.packet.qos === 0 || hasRoom);
    }
    if (!isSuspect(message)) return true;
    for (let left = this.#proof === undefined ? PINGS : 0; left > 0; left--) port.ping();
    this.#proof ??= { message, pings: PINGS };
    return this.#proof.pings <= 0;
  }

  #send(message: OutgoingMessage, port: OutgoingPort, now: number): void {
    const { packet } = message;
    this.#proof = undefined;
    this.#leaveLine(message, 'sent');
    message.at = now;
    port.publish(packet.retain && message.isSuperseded ? { ...packet, retain: false } : packet);
    if (packet.qos > 0) this.#inFlight.add(message);
    else this.#passed(message);
    if (packet.qos === 0) this.refusals.sentQos0At = now;
  }

  /** Tells the earlier messages with its name that this one has overtaken them. */
  #passed({ packet, position }: OutgoingMessage): void {
    this.#port?.accepted();
    for (const other of packet.retain ? [...this.#line, ...this.#inFlight] : this.#line) {
      if (other.packet.topic !== packet.topic) continue;
      other.hasNamePassed ||= packet.qos > 0;
      other.isSuperseded ||= packet.retain && other.position < position;
    }
  }

  /** If an earlier connection may have left the packet id in use, a later message would be taken for a duplicate. */
  #end(message: OutgoingMessage, isReceived = false): void {
    const { qos, packetId } = message.original;
    if (qos === 0) return;
    const needsRelease = isReceived || (qos === 2 && message.isInDoubt && this.#port?.hasQos2 === true);
    this.#port?.end(message, needsRelease);
    if (needsRelease) this.released(packetId);
    else this.#messages.delete(packetId);
  }

  #enqueue(message: OutgoingMessage): void {
    this.#line.splice(this.#line.findLastIndex(({ position }) => position < message.position) + 1, 0, message);
  }

  #leaveLine(message: OutgoingMessage, state: State): void {
    this.#line.splice(this.#line.indexOf(message), 1);
    message.state = state;
  }
}

function newMessage(packet: Publish): OutgoingMessage {
  const counts = { position: 0, strikes: 0, exposureMs: 0, proofs: 0, at: 0 };
  return { state: 'queued', original: packet, packet, isHeld: false, isInDoubt: false, ...counts };
}

/** Later messages overtake one that the other broker has refused, but not one that the link may have failed. */
function blocksName(message: OutgoingMessage): boolean {
  return (
    message.state === 'retrying' && (isDeniedAhead(message) || (isSuspect(message) && message.finding !== 'blamed'))
  );
}

function isDeniedAhead({ isAhead, refusal }: OutgoingMessage): boolean {
  return isAhead === true && refusal?.answer === REASON.notAuthorized;
}
