/**
 * The outgoing side of a bridge, as a state machine with one {@link OutgoingMessage} for each packet id. It has no
 * socket, timer or storage, and outlives connections. Events come in as calls, and effects leave through the port.
 */
import { lruCache } from '@robustmq/core/internal/runtime';
import type { Puback } from '../../codec/packet/puback.ts';
import type { Publish } from '../../codec/packet/publish.ts';
import type { Pubrec } from '../../codec/packet/pubrec.ts';
import { REASON } from '../../codec/reason-codes.ts';
import { FAILURE } from '../../session/session.ts';
import { EMPTY_PUBLISH } from '../client-codec.ts';
import { MAX_WINDOW } from '../settings.ts';
import { type Answer, needsItsId, type OutgoingMessage, type State } from './message.ts';
import { answerOfClosing, MAX_CLOSINGS, RETRY_MS, type RetryLimits, refusalOf } from './refusals.ts';

/** How long an accepted message shows that its name is permitted. */
const PERMIT_MS = 5000;
/** A name without a permit costs a round trip. Up to this many waiting names keep their order all the same. */
const MAX_ORDERED_NAMES = 4;
/** QoS 2 messages that were in flight when a connection ended cannot be held, so they must leave room for others. */
const MAX_IN_DOUBT = MAX_WINDOW - 32;
/** After this many connections in a row have ended at messages, the other broker may be failing on all. */
const MAX_QUICK_RECONNECTS = 256;

/** How a connection has ended. */
export interface Ending {
  /** The oldest message without an answer. */
  readonly unanswered?: Publish | undefined;
  /** It ended at a refused message, or just after one. */
  readonly isRefusal?: boolean;
  /** The other broker is reachable and other names may be waiting, so the next connection follows at once. */
  readonly isQuick?: boolean;
}

/** One connection, and the local session that takes part in it. */
export interface OutgoingPort extends RetryLimits {
  /** The number of messages that may be in flight. */
  readonly window: number;
  /** MQTT 3.1.1 has no refusals. */
  readonly hasRefusals: boolean;
  readonly hasQos2: boolean;
  isWritable(): boolean;
  publish(packet: Publish): void;
  /** If earlier messages with its name are held: the answer to the latest attempt at those. */
  behindHeld(message: OutgoingMessage): 'refused' | 'accepted' | 'unknown' | undefined;
  precedesHeld(message: OutgoingMessage, name: string): boolean;
  /** Whether the latest attempt at this held message has ended the connection. */
  hasClosed(message: OutgoingMessage): boolean;
  accepted(): void;
  refused(packet: Publish, reason: number): void;
  /** A message of QoS 0 was not sent before the connection ended. */
  dropped(packet: Publish): void;
  /** These two store the message, and then call {@link Outgoing.stored}. One that cannot be held is offered again. */
  hold(message: OutgoingMessage): void;
  deadLetter(message: OutgoingMessage, answer: Answer): void;
  /** Frees the message in the local session. If `needsRelease`, that then sends a PUBREL until it is answered. */
  end(message: OutgoingMessage, needsRelease: boolean): void;
}

export class Outgoing {
  readonly #messages = new Map<number, OutgoingMessage>();
  /** The messages that are `queued` or `retrying`, by position. Those of QoS 0 are only here. */
  #line: OutgoingMessage[] = [];
  /** The messages that are `sent` or `releasing`, oldest first. */
  readonly #inFlight = new Set<OutgoingMessage>();
  #port: OutgoingPort | undefined;
  /** By name: until when it counts as permitted. */
  readonly #permits = lruCache<string, number>(MAX_WINDOW);
  #positions = 0;
  /** After a connection was lost with messages in flight, the window grows from 1. */
  #slowWindow = Infinity;
  /** Whether it knows every message that the local session has sent. */
  #hasHistory = false;
  /** Whether the latest answer was a refusal. mosquitto 2.0.11 closes the connection after one. */
  #hasJustRefused = false;
  /** The connections that have ended at a message since one was accepted. */
  #closings = 0;
  #ending: Ending = {};
  /** After a connection has ended at a message, retries leave the start of the next one to other names. */
  #pausedUntil = 0;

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
    return Math.min(...this.#line.map((one) => this.#dueAt(one)).filter((at) => at > now));
  }

  /** Whether the message waits for a retry, or behind one that does. */
  isDeferred(packetId: number): boolean {
    const name = this.#messages.get(packetId)?.packet.topic;
    return this.#line.some(({ state, packet }) => state === 'retrying' && packet.topic === name);
  }

  /** Whether a message from before the held ones is in the window. After a restart, its name is unknown at first. */
  hasAhead(name: string): boolean {
    return this.#all().some((one) =>
      one.state === 'awaited' && (one.position === 0 || one.original.topic === name)
        ? this.#port?.precedesHeld(one, name)
        : one.isAhead && one.state !== 'releasing' && one.original.topic === name,
    );
  }

  hasDeferredRetained(name: string): boolean {
    return this.#line.some(({ packet }) => packet.retain && packet.topic === name && this.isDeferred(packet.packetId));
  }

  /** `packetIds` are those that the local session has in flight. */
  connected(port: OutgoingPort, packetIds: ReadonlySet<number>, now: number): void {
    this.#port = port;
    this.#permits.clear();
    this.#line = [];
    this.#inFlight.clear();
    this.#hasJustRefused = false;
    const { unanswered, isRefusal } = this.#ending;
    this.#pausedUntil = unanswered || isRefusal ? now + Math.min(RETRY_MS, port.maxRetryMs) : 0;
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
    if (this.#port?.hasClosed(message)) message.closings ||= MAX_CLOSINGS - 1;
    if (original.qos > 0) this.#messages.set(original.packetId, message);
    if (packet === undefined) this.#end(message);
    else if (packet === 'too_large') this.#refused(message, REASON.packetTooLarge, now);
    else if (packet.qos === 0 && original.qos > 0) {
      this.#end(message);
      this.#enqueue({ ...newMessage(packet), position: message.position });
    } else if (message.refusal !== undefined) this.#follow(message);
    else this.#enqueue(message);
  }

  /** Sends what can be sent now. @returns whether a further message could be sent at once */
  pump(now: number): boolean {
    const port = this.#port;
    if (port === undefined) return false;
    if (this.#line.some(isRetrying)) {
      this.#holdRefusedNames(port);
      this.#queueDue(now);
    }
    while (port.isWritable()) {
      const message = this.#next(port, now);
      if (message === undefined)
        return this.#inFlight.size < port.window && this.#line.filter(({ isHeld }) => !isHeld).length < MAX_WINDOW;
      if (message.packet.qos > 0 && !message.isAhead && port.behindHeld(message)) this.#hold(message, port);
      else if (this.#maySend(message, port, now)) this.#send(message, port, now);
      else break;
    }
    return false;
  }

  answered({ type, packetId, reason }: Puback | Pubrec, now: number): void {
    const message = this.#messages.get(packetId);
    if (message?.state !== 'sent') return;
    const isInUse = type === 'pubrec' && reason === REASON.packetIdInUse;
    // EMQX and mochi-mqtt answer so when they get a message again that they have delivered
    const isAccepted = reason < FAILURE || (isInUse && message.isInDoubt);
    const isPermitted = isAccepted && this.#port?.behindHeld(message) === undefined;
    this.#permits.set(message.packet.topic, isPermitted ? now + PERMIT_MS : 0);
    message.isIdTaken ||= isInUse;
    message.closings = 0;
    this.#inFlight.delete(message);
    this.#slowWindow++;
    this.#hasJustRefused = !isAccepted;
    if (isAccepted) {
      this.#closings = 0;
      this.#passed(message);
      message.refusal = undefined;
      this.#end(message, type === 'pubrec' && message.packet.qos === 2);
    } else this.#refused(message, reason, now);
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

  /** `isByPeer`: the other broker has ended the connection, with a DISCONNECT if there is a `reason`. */
  closed(isByPeer: boolean, reason: number | undefined, now: number): Ending {
    const oldest = [...this.#inFlight].find(({ state }) => state === 'sent');
    for (const message of this.#inFlight) message.isInDoubt = true;
    this.#hasHistory = isByPeer;
    if (oldest !== undefined) this.#slowWindow = 1;
    for (const { packet } of this.#line) if (packet.qos === 0) this.#port?.dropped(packet);
    const message = isByPeer && !this.#hasJustRefused ? oldest : undefined;
    const isRefused = message !== undefined && ++message.closings >= MAX_CLOSINGS;
    if (isRefused && this.#port) refuse(message, answerOfClosing(reason), this.#port, now);
    const isRefusal = isRefused || (isByPeer && this.#hasJustRefused);
    // any message can be in flight when a link breaks once
    const isRepeated = message !== undefined && (message.closings > 1 || this.#ending.isRefusal === true);
    const isQuick = (isRefusal || isRepeated) && ++this.#closings <= MAX_QUICK_RECONNECTS;
    this.#ending = { unanswered: message?.packet, isRefusal, isQuick };
    return this.#ending;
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
    this.#leaveLine(message, 'holding');
    port.hold(message);
  }

  #refused(message: OutgoingMessage, answer: number, now: number): void {
    if (this.#port === undefined) return;
    this.#port.refused(message.packet, answer);
    refuse(message, answer, this.#port, now);
    this.#follow(message);
  }

  /** Carries out the decision on the message's latest refusal. */
  #follow(message: OutgoingMessage): void {
    const { refusal } = message;
    if (refusal === undefined) return;
    message.state = refusal.isFinal ? 'dead-lettering' : 'retrying';
    if (refusal.isFinal) this.#port?.deadLetter(message, refusal.answer);
    else this.#enqueue(message);
  }

  /**
   * Frees the window for other names. A refused name is held only from after its last message that the other broker may
   * have under a packet id. Whatever follows a held message can therefore be held unasked, also after a crash.
   */
  #holdRefusedNames(port: OutgoingPort): void {
    const open = this.#all().filter((one) => one.state === 'sent' || (one.state === 'awaited' && needsItsId(one)));
    const keys = new Set(this.#line.filter(isRetrying).map(keyOf));
    const waiting = this.#line.filter((one) => one.packet.qos > 0 && keys.has(keyOf(one)));
    for (const [key, all] of Map.groupBy(waiting, keyOf)) {
      if (open.some((one) => one.position === 0 || keyOf(one) === key)) continue;
      const from = all.findLastIndex((one) => one.isAhead || (needsItsId(one) && !port.behindHeld(one))) + 1;
      // those in doubt are about to be answered
      if (from > 0 && !all.some(blocksAll)) continue;
      const moved = all.splice(from);
      for (const one of all) one.isAhead ||= !one.isHeld && moved.length > 0;
      for (const one of moved) this.#hold(one, port);
    }
  }

  /** One is tried at a time, the longest due first, so that one that always fails cannot keep the others back. */
  #queueDue(now: number): void {
    if (this.#all().some(({ state, refusal }) => refusal && (state === 'queued' || state === 'sent'))) return;
    const firsts = [...Map.groupBy(this.#line.filter(isRetrying), keyOf).values()].flatMap((all) => all.slice(0, 1));
    const [due] = firsts.sort((a, b) => (a.refusal?.retryAt ?? 0) - (b.refusal?.retryAt ?? 0));
    if (due !== undefined && this.#dueAt(due) <= now) due.state = 'queued';
  }

  #dueAt({ state, refusal }: OutgoingMessage): number {
    return state === 'retrying' && refusal ? Math.max(refusal.retryAt, this.#pausedUntil) : Infinity;
  }

  /** The first message that does not wait for an earlier one with its name. */
  #next(port: OutgoingPort, now: number): OutgoingMessage | undefined {
    /** By key: whether even the messages in doubt wait. */
    let blocked: Map<string, boolean> | undefined;
    for (const message of this.#line) {
      const { packet } = message;
      const isStrict = packet.qos > 0 ? blocked?.get(keyOf(message)) : undefined;
      if (isStrict || (isStrict === false && !needsItsId(message))) continue;
      if (isRetrying(message) || this.#waitsForHeld(message, port))
        blocked = (blocked ?? new Map()).set(keyOf(message), !isRetrying(message) || blocksAll(message));
      else if (!port.hasRefusals || !this.#lacksPermit(packet, now)) return message;
      else if (
        now - (this.oldest?.sentAt ?? now) < RETRY_MS &&
        new Set(this.#line.map((one) => one.packet.topic)).size <= MAX_ORDERED_NAMES
      )
        break;
    }
    return undefined;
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

  /** A message at which a connection has ended goes alone, so that no other is repeated if that happens again. */
  #maySend({ packet: { qos }, closings }: OutgoingMessage, port: OutgoingPort, now: number): boolean {
    const { oldest } = this;
    if (oldest === undefined) return true;
    if (closings > 0 || (oldest.closings > 0 && now - oldest.sentAt < RETRY_MS)) return false;
    const limit = Math.min(port.window, this.#slowWindow, qos === 2 ? MAX_IN_DOUBT : Infinity);
    return qos === 0 || this.#inFlight.size < limit;
  }

  #send(message: OutgoingMessage, port: OutgoingPort, now: number): void {
    const { packet } = message;
    this.#leaveLine(message, 'sent');
    message.sentAt = now;
    port.publish(packet.retain && message.isSuperseded ? { ...packet, retain: false } : packet);
    if (packet.qos > 0) this.#inFlight.add(message);
    else this.#passed(message);
  }

  /** Tells the earlier messages with its name that this one has overtaken them. */
  #passed({ packet, position }: OutgoingMessage): void {
    this.#port?.accepted();
    for (const other of packet.retain ? [...this.#line, ...this.#inFlight] : [])
      other.isSuperseded ||= other.packet.topic === packet.topic && other.position < position;
  }

  /** If an earlier connection may have left the packet id in use, a later message would be taken for a duplicate. */
  #end(message: OutgoingMessage, isReceived = false): void {
    const { qos, packetId } = message.original;
    if (qos === 0) return;
    const mayBeInUse = message.isInDoubt || message.isIdTaken === true;
    const needsRelease = isReceived || (qos === 2 && mayBeInUse && this.#port?.hasQos2 === true);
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
  const counts = { position: 0, closings: 0, sentAt: 0 };
  return { state: 'queued', original: packet, packet, isHeld: false, isInDoubt: false, ...counts };
}

function refuse(message: OutgoingMessage, answer: Answer, limits: RetryLimits, now: number): void {
  message.refusal = refusalOf(message, answer, limits, now);
  if (answer === 'closed') return;
  message.isIdTaken ||= message.isInDoubt;
  message.isInDoubt = false;
}

function isRetrying({ state }: OutgoingMessage): boolean {
  return state === 'retrying';
}

/** After an error code, the messages that were in flight with it are sent again, to learn whether they have passed. */
function blocksAll(message: OutgoingMessage): boolean {
  return isRetrying(message) && (message.isAhead === true || message.refusal?.answer === 'closed');
}

/** Held messages are older than the others with their name, although they join the line later. */
function keyOf({ isHeld, packet }: OutgoingMessage): string {
  return `${isHeld} ${packet.topic}`;
}
