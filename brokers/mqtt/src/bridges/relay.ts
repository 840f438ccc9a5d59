import { crc32 } from 'node:zlib';
import type { Timer } from '@robustmq/core';
import { Condition } from '@robustmq/core/internal/runtime';
import type { Connack } from '../codec/packet/connack.ts';
import type { Version } from '../codec/packet/connect.ts';
import { encodePacket } from '../codec/packet/packet.ts';
import type { Publish } from '../codec/packet/publish.ts';
import { REASON } from '../codec/reason-codes.ts';
import { toMessage } from '../session/message-packets.ts';
import { type MessagePacket, reasonText } from './client-codec.ts';
import type { DropReason } from './counters.ts';
import type { Refused } from './dead-letters.ts';
import { HeldIntake } from './held/intake.ts';
import type { HoldOptions } from './held/options.ts';
import { HeldRetries } from './held/retries.ts';
import { IncomingQueue } from './incoming-queue.ts';
import type { LocalClient } from './local-client.ts';
import type { LoopMarks } from './loop-marks.ts';
import type { Ending, Outgoing, OutgoingPort } from './outgoing/machine.ts';
import { type Answer, type OutgoingMessage, textOf } from './outgoing/message.ts';
import { RETRY_MS } from './outgoing/refusals.ts';
import { MIN_BYTES_PER_MS, type RemoteLink } from './remote-link.ts';
import { RetainedLedger } from './retained-ledger.ts';
import { type BridgeSettings, MAX_WINDOW } from './settings.ts';
import type { Subscriptions } from './subscriptions.ts';
import type { TopicRules } from './topic-rules.ts';

/** Mosquitto's receive maximum, which MQTT 3.1.1 cannot announce. It loses QoS 2 messages beyond it. */
const MQTT_3_WINDOW = 20;
/** A message without an answer keeps its place in the window, and MQTT allows a resend only on a new connection. */
const ACK_TIMEOUT_MS = 120_000;

/** The parts of a bridge that outlive a connection. */
export interface RelayOptions extends Omit<HoldOptions, 'signal' | 'local' | 'retryMs'> {
  readonly version: Version;
  readonly settings: BridgeSettings;
  readonly rules: { readonly in: TopicRules; readonly out: TopicRules };
  readonly marks: LoopMarks | undefined;
  readonly outgoing: Outgoing;
  /** Of the latest incoming QoS 2 message with each packet id. */
  readonly checksums: Map<number, number>;
}

interface Ends {
  readonly local: LocalClient;
  readonly remote: RemoteLink;
  readonly connack: Connack;
  readonly subscriptions: Subscriptions;
  readonly signal: AbortSignal;
  fail(why: string): void;
}

/**
 * Passes packets between the local session and the session at the other broker, under the same packet ids. The relay
 * acknowledges no message that it passes on, so each session keeps a message until the other one has stored it.
 */
export class Relay {
  /** Set when the connection has ended. */
  ending: Ending = {};
  /** The number of incoming messages of QoS 1 and 2. */
  arrivals = 0;
  /** The packet id of the latest outgoing message. */
  lastPacketId = 0;
  /** Set until the retained messages of both sides are up to date. */
  ledger: RetainedLedger | undefined;
  readonly outgoing: Outgoing;
  readonly #options: RelayOptions;
  readonly #local: LocalClient;
  readonly #remote: RemoteLink;
  readonly #connack: Connack;
  readonly #subscriptions: Subscriptions;
  readonly #queue: IncomingQueue;
  readonly #intake: HeldIntake;
  readonly #retries: HeldRetries;
  /** Packet ids that the relay itself has released in the local session. */
  readonly #released = new Set<number>();
  /** The incoming QoS 2 exchanges of earlier connections, until their release is stored. */
  readonly #inherited: Set<number>;
  readonly #releaseStored = new Condition();
  #oldest: { readonly message: OutgoingMessage; readonly since: number } | undefined;
  #isSending = false;
  /** Whether the other broker has sent a message or a PUBREL, which a session without subscriptions would not. */
  #hasResumed = false;
  #timer: { readonly at: number; readonly timer: Timer } | undefined;

  constructor(options: RelayOptions, ends: Ends) {
    const { local, connack, signal } = ends;
    const retryMs = Math.min(RETRY_MS, options.maxRetryMs);
    this.#options = options;
    this.#local = local;
    this.#remote = ends.remote;
    this.#connack = connack;
    this.#subscriptions = ends.subscriptions;
    this.ledger = new RetainedLedger(options.version);
    this.#queue = new IncomingQueue({
      clock: options.clock,
      retryMs,
      store: (packet) => local.receive(packet),
      // a refusal here is final, and some brokers close the connection when they are told of one
      acknowledge: (ack) => this.#remote.send({ ...ack, reason: REASON.success }),
      fail: ends.fail,
    });
    this.outgoing = options.outgoing;
    const packetIds = [...local.session.outbox.inFlight()].map(({ packetId }) => packetId);
    this.outgoing.connected(this.#port(), new Set(packetIds), options.clock.monotonic());
    const holding = { ...options, local, signal, retryMs };
    this.#intake = new HeldIntake(holding, (packet, outcome) => {
      if (outcome === 'stored') this.#stored(packet);
      else if (!local.hasEnded) this.#offer(packet, outcome === 'too_large');
      // the others that failed follow at once, and must not be overtaken
      queueMicrotask(() => this.send());
    });
    this.#retries = new HeldRetries(holding, {
      send: (packet) => this.#fromLocal(packet),
      queuesChanged: () => this.send(),
      hasAhead: (name) => this.outgoing.hasAhead(name),
      isCheapToReconnect: () => connack.sessionPresent && this.ledger === undefined,
    });
    this.#inherited = new Set(local.session.received);
    local.forwardTo({
      packet: (packet) => this.#fromLocal(packet),
      stored: () => options.counters.forwarded.in.value++,
      refused: (message, why) => {
        options.counters.drop('in', 'refused', message.topic, why);
        // it was counted when it was handed over
        if (message.qos === 0) options.counters.refusedQos0++;
        return options.deadLetters.keep({ direction: 'in', message, why }, local);
      },
      dropped: (name, why) => options.counters.drop('in', 'refused', name, why),
      problem: options.report,
      drained: () => this.#remote.setPaused(local.isBehind),
    });
  }

  /** Whether an incoming message waits to be stored. */
  get isStoring(): boolean {
    return !this.#queue.isEmpty;
  }

  /** Whether the other broker has left a message unanswered for too long. Call it at intervals. */
  isIgnored(now: number): boolean {
    const message = this.#local.isBehind || !this.#isSending ? undefined : this.outgoing.oldest;
    if (message !== this.#oldest?.message) this.#oldest = message && { message, since: now };
    else if (message !== undefined) this.send();
    const timeoutMs = ACK_TIMEOUT_MS + (message?.packet.payload.length ?? 0) / MIN_BYTES_PER_MS;
    return now - (this.#oldest?.since ?? now) > timeoutMs;
  }

  /**
   * Must precede the SUBSCRIBE. A new session at the other broker, whose CONNACK may have been lost, uses the ids of
   * these exchanges again, and its messages would be taken for duplicates. The PUBREC keeps an old one from resending.
   */
  async endInherited(ping: () => Promise<void>, session: { hasAsked: boolean }): Promise<void> {
    const open = (): number[] => [...this.#inherited].filter((packetId) => this.#local.session.received.has(packetId));
    const mayResume = (): boolean => this.#connack.sessionPresent && open().length > 0;
    if (mayResume()) await ping();
    const hasResumed = this.#hasResumed;
    if (!hasResumed && mayResume() && !session.hasAsked) {
      session.hasAsked = true; // it stays set if the other broker closes the connection at an unknown PUBREC
      for (const packetId of open()) this.#remote.send({ type: 'pubrec', packetId, reason: REASON.success });
      await ping();
    }
    session.hasAsked = false;
    if (hasResumed) return;
    for (const packetId of open()) this.#release(packetId);
    while (this.#inherited.size > 0) await this.#releaseStored.wait();
  }

  /** Starts the outgoing messages. Until then, the bridge's own requests may use any free packet id. */
  start(): void {
    this.#isSending = true;
    void this.#retries.run();
    this.send();
  }

  /** Sends the messages that the window and the socket allow. */
  send(): void {
    if (!this.#isSending) return;
    const now = this.#options.clock.monotonic();
    this.#local.setWritable(this.outgoing.pump(now));
    const at = this.outgoing.wakeAt(now);
    if (at >= (this.#timer?.at ?? Infinity)) return;
    this.#timer?.timer.cancel();
    const wake = (): void => {
      this.#timer = undefined;
      this.send();
    };
    this.#timer = { at, timer: this.#options.clock.timer(Math.ceil(at - now), wake) };
  }

  fromRemote(packet: MessagePacket): void {
    this.#hasResumed ||= packet.type === 'publish' || packet.type === 'pubrel';
    if (packet.type === 'publish') this.#incoming(packet);
    else if (packet.type === 'puback' || packet.type === 'pubrec')
      this.outgoing.answered(packet, this.#options.clock.monotonic());
    else if (packet.type === 'pubrel' || this.outgoing.completed(packet.packetId))
      this.#local.receive({ ...packet, reason: REASON.success });
    this.send();
  }

  /** `isByPeer`: the other broker ended the connection, possibly because of a message. */
  close(isByPeer: boolean, reason?: number): void {
    this.#isSending = false;
    this.#timer?.timer.cancel();
    this.#queue.close();
    this.ending = this.outgoing.closed(isByPeer, reason, this.#options.clock.monotonic());
    if (this.ending.isRefusal) this.#retries.pause();
  }

  /** With `letter`, the message is kept as a dead letter before it is acknowledged. */
  dropIncoming(packet: Publish, reason: DropReason, letter?: Pick<Refused, 'why' | 'isUnreadable' | 'isDenied'>): void {
    const { clock, counters, rules, deadLetters } = this.#options;
    const name = rules.in.rename(packet.topic) ?? packet.topic;
    counters.drop('in', reason, letter?.isDenied ? name : packet.topic, letter?.why);
    const message = toMessage(packet, name, clock.wall());
    this.#queue.discard(packet, letter && deadLetters.keep({ direction: 'in', message, ...letter }, this.#local));
  }

  #release(packetId: number): void {
    this.#released.add(packetId);
    this.#local.receive({ type: 'pubrel', packetId, reason: REASON.success });
  }

  /** A broker that restarts from an older copy of the session uses packet ids again. */
  #releaseIfReused({ packetId, topic, payload, dup }: Publish): void {
    const { checksums } = this.#options;
    const checksum = crc32(payload, crc32(topic));
    const isNew = !dup || (checksums.get(packetId) ?? checksum) !== checksum;
    if (isNew && this.#local.session.received.has(packetId)) this.#release(packetId);
    checksums.set(packetId, checksum);
  }

  #incoming(packet: Publish): void {
    const { rules, marks, counters, held } = this.#options;
    if (packet.qos === 2) this.#releaseIfReused(packet);
    if (packet.qos > 0) this.arrivals++;
    if (this.#subscriptions.isExtraCopy(packet)) {
      this.#queue.discard(packet);
      return;
    }
    const topic = rules.in.rename(packet.topic);
    if (topic === undefined) {
      this.dropIncoming(packet, 'no_rule');
      return;
    }
    const hasReturned = marks?.hasReturned(topic, packet) === true;
    const isNews = packet.retain ? this.ledger?.received(topic, packet, hasReturned) : undefined;
    const user = marks?.add(topic, packet);
    const denial = this.#local.denialOf(topic);
    if (isNews === false) this.#queue.discard(packet);
    else if (marks !== undefined && (user === undefined || (hasReturned && !isNews))) this.dropIncoming(packet, 'loop');
    else if (denial !== undefined) this.dropIncoming(packet, 'refused', { why: denial, isDenied: true });
    else {
      // a retained message of ours that waits will replace this one at the other broker
      const isWaiting = (): boolean =>
        held.queues.of(topic)?.retained !== undefined || this.outgoing.hasDeferredRetained(packet.topic);
      const retain = packet.retain && !(this.ledger?.replay && isWaiting());
      const { subscriptionIdentifiers: _, ...properties } = packet.properties;
      const renamed = { ...packet, topic, retain, properties: { ...properties, ...(user && { user }) } };
      if (packet.qos > 0) this.#queue.add(renamed);
      else {
        this.#local.receive(renamed);
        counters.forwarded.in.value++;
      }
    }
  }

  #fromLocal(packet: MessagePacket): void {
    if (packet.type === 'pubcomp' && this.#inherited.delete(packet.packetId)) this.#releaseStored.notifyAll();
    if (packet.type === 'publish') {
      const { packetId, qos, retain, topic } = packet;
      if (qos > 0) this.lastPacketId = packetId;
      if (retain && !this.#local.retried.has(packetId))
        this.ledger?.sent(packet, this.#options.rules.in.delivers(topic));
      this.#offer(packet);
      this.send();
    } else if (packet.type === 'puback' || packet.type === 'pubrec') this.#queue.answered(packet);
    else if (packet.type === 'pubrel' || !this.#released.delete(packet.packetId)) {
      if (packet.type === 'pubrel') this.outgoing.released(packet.packetId);
      this.#remote.send({ ...packet, reason: REASON.success });
    }
  }

  #offer(original: Publish, isTooLarge = false): void {
    const { clock, held, counters } = this.#options;
    const isHeld = this.#local.retried.has(original.packetId);
    let packet: Publish | DropReason | undefined = isTooLarge ? 'too_large' : this.#forRemote(original);
    if (typeof packet === 'string' && packet !== 'too_large') {
      counters.drop('out', packet, original.topic);
      packet = undefined;
    } else if (!isHeld && original.qos > 0 && held.has(original, this.#local.placeOf(original.packetId)))
      packet = undefined;
    this.outgoing.offer(original, packet, isHeld, clock.monotonic());
  }

  #forRemote(packet: Publish): Publish | DropReason {
    const { rules, marks, version } = this.#options;
    const { maximumQos = 2, retainAvailable = 1, maximumPacketSize } = this.#connack.properties;
    const topic = rules.out.rename(packet.topic);
    if (topic === undefined) return 'no_rule';
    const user = marks?.add(packet.topic, packet);
    if (marks !== undefined && user === undefined) return 'loop';
    const qos = packet.qos <= maximumQos ? packet.qos : maximumQos === 0 ? 0 : 1;
    const prepared: Publish = {
      ...packet,
      topic,
      qos,
      dup: packet.dup && qos > 0,
      retain: packet.retain && retainAvailable === 1,
      properties: { ...packet.properties, ...(user && { user }) },
    };
    if (maximumPacketSize !== undefined && sizeOf(prepared, version) > maximumPacketSize) return 'too_large';
    return qos > 0 ? prepared : { ...prepared, packetId: 0 };
  }

  #port(): OutgoingPort {
    const { version, settings, counters, report } = this.#options;
    const { receiveMaximum = Infinity, maximumQos = 2 } = this.#connack.properties;
    return {
      window: Math.min(settings.maxInflight ?? (version === 5 ? MAX_WINDOW : MQTT_3_WINDOW), receiveMaximum),
      hasRefusals: version === 5,
      hasQos2: maximumQos === 2,
      maxRetryMs: this.#options.maxRetryMs,
      holdMs: this.#options.holdMs,
      isWritable: () => this.#remote.isWritable && !this.ledger?.holdsBack,
      publish: (packet) => this.#remote.send(packet),
      behindHeld: (message) => this.#behindHeld(message),
      precedesHeld: ({ original }, name) => this.#options.held.isBefore(name, this.#local.placeOf(original.packetId)),
      hasClosed: ({ original }) => this.#retries.hasClosed(original.packetId),
      accepted: () => counters.forwarded.out.value++,
      refused: ({ topic }, reason) =>
        report(`the other broker did not accept a message for ${topic.slice(0, 200)}: ${reasonText(reason)}`),
      dropped: ({ topic }) => counters.drop('out', 'link_down', topic),
      hold: ({ isHeld, original, refusal }) =>
        isHeld ? this.outgoing.stored(original) : this.#intake.add(original, refusal?.answer),
      deadLetter: ({ original }, answer) => this.#deadLetter(original, answer),
      end: (message, needsRelease) => this.#end(message, needsRelease),
    };
  }

  #behindHeld({ original }: OutgoingMessage): ReturnType<OutgoingPort['behindHeld']> {
    const retried = this.#local.retried.get(original.packetId);
    if (retried !== undefined) return this.#retries.isBlocked(retried) ? 'refused' : undefined;
    const queue = this.#options.held.queues.of(original.topic);
    if (queue === undefined) return this.#intake.has(original.topic) ? 'unknown' : undefined;
    return typeof queue.answer === 'object' ? 'refused' : (queue.answer ?? 'unknown');
  }

  #deadLetter(original: Publish, answer: Answer): void {
    const { clock, counters, deadLetters } = this.#options;
    const local = this.#local;
    const { topic, packetId } = original;
    const retried = local.retried.get(packetId);
    const why = textOf(answer);
    const place = retried === undefined ? local.placeOf(packetId) : this.#retries.placeOf(retried);
    const message = toMessage(original, topic, clock.wall());
    void deadLetters.keep({ direction: 'out', message, why, place, closes: answer === 'closed' }, local).then(() => {
      if (!local.hasEnded) counters.drop('out', answer === REASON.packetTooLarge ? 'too_large' : 'refused', topic, why);
      this.#stored(original);
    });
  }

  /** After the local session has ended, the packet id may belong to another message. */
  #stored(original: Publish): void {
    if (!this.#local.hasEnded) this.outgoing.stored(original);
    this.send();
  }

  #end(message: OutgoingMessage, needsRelease: boolean): void {
    const [{ packetId }, local] = [message.original, this.#local];
    const free = (): void =>
      needsRelease ? local.receive({ type: 'pubrec', packetId, reason: REASON.success }) : local.finish(packetId);
    if (message.isHeld) this.#retries.end(message, free);
    else free();
  }
}

function sizeOf(packet: Publish, version: Version): number {
  return encodePacket(packet, version).reduce((bytes, chunk) => bytes + chunk.length, 0);
}
