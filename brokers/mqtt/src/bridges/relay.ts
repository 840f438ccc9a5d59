import type { Clock, StorageAdapter, Timer } from '@robustmq/core';
import type { Connack } from '../codec/packet/connack.ts';
import type { Version } from '../codec/packet/connect.ts';
import { encodePacket } from '../codec/packet/packet.ts';
import type { Puback } from '../codec/packet/puback.ts';
import type { Publish } from '../codec/packet/publish.ts';
import type { Pubrec } from '../codec/packet/pubrec.ts';
import { REASON } from '../codec/reason-codes.ts';
import { toMessage } from '../session/message-packets.ts';
import { FAILURE } from '../session/session.ts';
import { type MessagePacket, reasonText } from './client-codec.ts';
import type { BridgeCounters, DropReason } from './counters.ts';
import type { BridgeDeadLetters } from './dead-letters.ts';
import { HeldIntake } from './held/intake.ts';
import type { HeldLog } from './held/log.ts';
import { NOT_AUTHORIZED } from './held/options.ts';
import { HeldRetries } from './held/retries.ts';
import { IncomingQueue } from './incoming-queue.ts';
import { discarded, type LocalClient, TRY_AGAIN } from './local-client.ts';
import type { LoopMarks } from './loop-marks.ts';
import { NamePermits } from './name-permits.ts';
import type { Refusals } from './refusals.ts';
import { MIN_BYTES_PER_MS, type RemoteLink } from './remote-link.ts';
import type { RetainedLedger } from './retained-ledger.ts';
import { SendWindow } from './send-window.ts';
import { MAX_WINDOW } from './settings.ts';
import type { TopicRules } from './topic-rules.ts';

/** Mosquitto's receive maximum, which MQTT 3.1.1 cannot announce. It loses QoS 2 messages beyond it. */
const MQTT_3_WINDOW = 20;
/** The first delay before a message is tried again. */
const RETRY_MS = 1000;
/** A message without an answer keeps its place in the window, and MQTT allows a resend only on a new connection. */
const ACK_TIMEOUT_MS = 120_000;
/** A message of QoS 0, or one that was not authorized, may be the cause if the connection ends within this time. */
const BLAME_MS = 2000;
const CLOSES = 'the other broker closes the connection or does not answer';

/** The parts of a bridge that outlive a connection. */
export interface RelayOptions {
  readonly clock: Clock;
  readonly storage: StorageAdapter;
  readonly version: Version;
  readonly maxInflight: number | undefined;
  readonly maxRetryMs: number;
  readonly rules: { readonly in: TopicRules; readonly out: TopicRules };
  readonly marks: LoopMarks | undefined;
  readonly refusals: Refusals;
  readonly held: HeldLog;
  readonly holdMs: number;
  readonly deadLetters: BridgeDeadLetters;
  readonly counters: BridgeCounters;
  /** Shows a problem that does not end the connection. */
  report(problem: string): void;
}

/**
 * Passes packets between the local session and the session at the other broker, under the same packet ids. The relay
 * acknowledges no message that it passes on, so each session keeps a message until the other one has stored it.
 */
export class Relay {
  /** Whether an outgoing message was settled, or came closer to being set aside. */
  hasProgressed = false;
  /** Whether the other broker ended the connection because a message was not authorized. */
  endedOnDenial = false;
  /** The number of incoming messages of QoS 1 and 2. */
  arrivals = 0;
  /** The packet id of the latest outgoing message. */
  lastPacketId = 0;
  /** Set until the retained messages of both sides are up to date. */
  ledger: RetainedLedger | undefined;
  readonly #options: RelayOptions;
  readonly #local: LocalClient;
  readonly #remote: RemoteLink;
  readonly #connack: Connack;
  readonly #queue: IncomingQueue;
  readonly #window: SendWindow;
  /** MQTT 3.1.1 has no refusals. */
  readonly #permits: NamePermits | undefined;
  readonly #intake: HeldIntake;
  readonly #retries: HeldRetries;
  /** Packet ids of held messages that the relay itself has released at the other broker. */
  readonly #withdrawn = new Set<number>();
  /** Packet ids of incoming messages that were dropped, until they are acknowledged. */
  readonly #discarded = new Set<number>();
  /** Packet ids that the relay itself has released in the local session. */
  readonly #released = new Set<number>();
  /** The messages in the window as the local session sent them, by packet id. */
  readonly #originals = new Map<number, Publish>();
  #oldest: { readonly packet: Publish; readonly since: number } | undefined;
  #sentQos0At = Number.NEGATIVE_INFINITY;
  /** When the latest answer came, if it was "not authorized". */
  #deniedAt: number | undefined;
  #isSending = false;
  #timer: Timer | undefined;

  constructor(
    options: RelayOptions,
    ends: {
      local: LocalClient;
      remote: RemoteLink;
      connack: Connack;
      ledger: RetainedLedger;
      signal: AbortSignal;
      fail: (why: string) => void;
    },
  ) {
    const { local, connack, signal } = ends;
    const retryMs = Math.min(RETRY_MS, options.maxRetryMs);
    this.#options = options;
    this.#local = local;
    this.#remote = ends.remote;
    this.#connack = connack;
    this.ledger = ends.ledger;
    this.#queue = new IncomingQueue({
      clock: options.clock,
      retryMs,
      store: (packet) => local.receive(packet),
      // a refusal here is final, and some brokers close the connection when they are told of one
      acknowledge: (ack) => this.#remote.send({ ...ack, reason: REASON.success }),
      fail: ends.fail,
    });
    const { maxInflight = options.version === 5 ? MAX_WINDOW : MQTT_3_WINDOW } = options;
    this.#permits = options.version === 5 ? new NamePermits(options.clock) : undefined;
    this.#window = new SendWindow(
      Math.min(maxInflight, connack.properties.receiveMaximum ?? Infinity),
      options.refusals,
      this.#permits,
    );
    const holding = { ...options, local, signal, retryMs };
    this.#intake = new HeldIntake(holding, {
      returned: (packets) => {
        this.#window.addFirst(packets.flatMap((packet) => this.#admit(packet) ?? []));
        this.send();
      },
      tooLarge: (packet) => this.#deadLetter(packet, 'refused', NOT_AUTHORIZED),
    });
    this.#retries = new HeldRetries(holding, {
      send: (packet) => this.#outgoing(packet),
      queuesChanged: () => this.#intake.flush(),
      isCheapToReconnect: () => connack.sessionPresent && this.ledger === undefined,
    });
    // A new session at the other broker never releases the packet ids of its predecessor. It uses them again, and those
    // messages would be taken for duplicates.
    for (const packetId of connack.sessionPresent ? [] : local.session.received) {
      this.#released.add(packetId);
      local.receive({ type: 'pubrel', packetId, reason: REASON.success });
    }
    local.forwardTo({
      packet: (packet) => this.#fromLocal(packet),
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

  /** Whether an outgoing message waits for the other broker. */
  get isWaiting(): boolean {
    return this.#originals.size + this.#intake.size + this.#options.held.queues.count > 0;
  }

  isSetAside(packetId: number): boolean {
    return this.#window.setAside.some((packet) => packet.packetId === packetId);
  }

  /** Whether the other broker has left a message unanswered for too long. Call it at intervals. */
  isIgnored(now: number): boolean {
    const packet = this.#local.isBehind ? undefined : this.#window.oldest;
    this.#window.isLate = packet !== undefined && packet === this.#oldest?.packet;
    if (this.#window.isLate) this.send();
    if (packet !== this.#oldest?.packet) this.#oldest = packet && { packet, since: now };
    return now - (this.#oldest?.since ?? now) > ACK_TIMEOUT_MS + (packet?.payload.length ?? 0) / MIN_BYTES_PER_MS;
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
    const window = this.#window;
    while (this.#remote.isWritable && !this.ledger?.holdsBack) {
      const packet = window.next();
      if (packet === undefined) break;
      if (this.#isBehindHeld(packet.packetId)) {
        this.#hold(packet.packetId);
        continue;
      }
      this.#remote.send(packet);
      if (packet.qos > 0) {
        this.#permits?.sent(packet);
        continue;
      }
      this.#options.counters.forwarded.out.value++;
      this.#sentQos0At = this.#options.clock.monotonic();
    }
    this.#local.setWritable(window.hasRoom && this.#remote.isWritable);
    if (window.setAside.length === 0 || this.#timer !== undefined) return;
    // waiting as long as the refusal has lasted doubles the delay each time
    const { clock, refusals, maxRetryMs } = this.#options;
    const refusedForMs = Math.min(...window.setAside.map((packet) => refusals.refusedForMs(packet)));
    this.#timer = clock.timer(Math.min(Math.max(RETRY_MS, refusedForMs), maxRetryMs), () => {
      this.#timer = undefined;
      window.retrySetAside();
      this.send();
    });
  }

  fromRemote(packet: MessagePacket): void {
    if (packet.type === 'publish') this.#incoming(packet);
    else if (packet.type === 'puback' || packet.type === 'pubrec') this.#acknowledged(packet);
    else if (packet.type !== 'pubcomp' || !this.#withdrawn.delete(packet.packetId)) {
      this.#local.receive({ ...packet, reason: REASON.success });
      if (packet.type === 'pubcomp') this.#settled(packet.packetId);
    }
  }

  /** Keeps what was read of an incoming message as a dead letter, and then acknowledges it. */
  unreadable(head: Publish, reason: DropReason, why: string): void {
    const { clock, counters, rules, deadLetters } = this.#options;
    const message = toMessage(head, rules.in.rename(head.topic) ?? head.topic, clock.wall());
    counters.drop('in', reason, head.topic, why);
    this.#discard(head, deadLetters.keep({ direction: 'in', message, why, isUnreadable: true }, this.#local));
  }

  /** `isByPeer`: the other broker ended the connection, possibly because of a message. */
  close(isByPeer: boolean, reason?: number): void {
    this.#isSending = false;
    this.#timer?.cancel();
    this.#queue.close();
    for (const { topic } of this.#window.takeQos0()) this.#options.counters.drop('out', 'link_down', topic);
    if (!isByPeer) return;
    const now = this.#options.clock.monotonic();
    // mosquitto 2.0.11 closes the connection after it has refused a message
    const followsDenial = now - (this.#deniedAt ?? -Infinity) < BLAME_MS;
    this.endedOnDenial = followsDenial || reason === REASON.notAuthorized;
    if (this.endedOnDenial) this.#retries.pause();
    if (followsDenial) {
      this.hasProgressed = true;
      return;
    }
    if (now - this.#sentQos0At < BLAME_MS) this.#options.refusals.closedOnQos0(now);
    if (this.#window.failed(now, reason === REASON.notAuthorized)) this.hasProgressed = true;
  }

  #dropIncoming(packet: Publish, reason: DropReason): void {
    this.#options.counters.drop('in', reason, packet.topic);
    this.#discard(packet);
  }

  #deny(packet: Publish, name: string, why: string): void {
    const { clock, counters, deadLetters } = this.#options;
    const message = toMessage(packet, name, clock.wall());
    counters.drop('in', 'refused', name, why);
    this.#discard(packet, deadLetters.keep({ direction: 'in', message, why, isDenied: true }, this.#local));
  }

  #discard(packet: Publish, after?: Promise<void>): void {
    if (packet.qos === 0) return;
    this.#discarded.add(packet.packetId);
    this.#queue.add(discarded(packet), after);
  }

  #incoming(packet: Publish): void {
    const { rules, marks, counters, held } = this.#options;
    if (packet.qos > 0) this.arrivals++;
    const topic = rules.in.rename(packet.topic);
    if (topic === undefined) {
      this.#dropIncoming(packet, 'no_rule');
      return;
    }
    const hasReturned = marks?.hasReturned(topic, packet) === true;
    const isNews = packet.retain ? this.ledger?.received(topic, packet, hasReturned) : undefined;
    const user = marks?.add(topic, packet);
    const denial = this.#local.denialOf(topic);
    if (isNews === false) this.#discard(packet);
    else if (marks !== undefined && (user === undefined || (hasReturned && !isNews)))
      this.#dropIncoming(packet, 'loop');
    else if (denial !== undefined) this.#deny(packet, topic, denial);
    else {
      // a retained message of ours that waits will replace this one at the other broker
      const isWaiting = (): boolean =>
        held.queues.of(topic)?.retained !== undefined ||
        this.#window.setAside.some((own) => own.retain && own.topic === packet.topic);
      const retain = packet.retain && !(this.ledger?.replay && isWaiting());
      const renamed = { ...packet, topic, retain, properties: { ...packet.properties, ...(user && { user }) } };
      if (packet.qos > 0) this.#queue.add(renamed);
      else {
        this.#local.receive(renamed);
        counters.forwarded.in.value++;
      }
    }
  }

  #fromLocal(packet: MessagePacket): void {
    if (packet.type === 'publish') this.#outgoing(packet);
    else if (packet.type === 'puback' || packet.type === 'pubrec') this.#answeredLocally(packet);
    else if (packet.type !== 'pubcomp' || !this.#released.delete(packet.packetId))
      this.#remote.send({ ...packet, reason: REASON.success });
  }

  #answeredLocally(ack: Puback | Pubrec): void {
    if (ack.reason === TRY_AGAIN) {
      this.#queue.postponed(ack.packetId);
      return;
    }
    if (!this.#discarded.delete(ack.packetId) && ack.reason < FAILURE) this.#options.counters.forwarded.in.value++;
    this.#queue.settled(ack);
  }

  #outgoing(packet: Publish): void {
    const { clock, refusals, rules } = this.#options;
    const { packetId } = packet;
    if (!packet.dup) refusals.forget(packetId);
    if (packet.qos > 0) this.lastPacketId = packetId;
    if (packet.retain && !this.#local.retried.has(packetId)) this.ledger?.sent(packet, rules.in.delivers(packet.topic));
    const prepared = this.#admit(packet);
    if (prepared !== undefined && refusals.denied === packetId) this.#hold(packetId, true);
    else if (prepared !== undefined) this.#window.add(prepared, clock.monotonic());
    this.send();
  }

  /** @returns the packet for the window, unless the message ends here */
  #admit(packet: Publish): Publish | undefined {
    const { clock, refusals, held } = this.#options;
    const prepared = this.#forRemote(packet);
    if (prepared === 'too_large') this.#deadLetter(packet, prepared, "above the other broker's maximum packet size");
    else if (typeof prepared === 'string') this.#dropOutgoing(packet, prepared);
    else if (prepared.qos === 0) return prepared;
    else if (held.has(packet, this.#local.placeOf(packet.packetId))) this.#local.finish(packet.packetId);
    else if (refusals.isFinal(prepared, clock.monotonic())) this.#deadLetter(packet, 'refused', CLOSES);
    else {
      this.#originals.set(packet.packetId, packet);
      return prepared;
    }
    return undefined;
  }

  #isBehindHeld(packetId: number): boolean {
    const original = this.#originals.get(packetId);
    const retried = this.#local.retried.get(packetId);
    if (retried !== undefined) return this.#retries.isBlocked(retried);
    return original !== undefined && this.#intake.holds(original.topic);
  }

  /** Takes a message out of the window, because it or an earlier one with its name was not authorized. */
  #hold(packetId: number, isRefused = false): void {
    const original = this.#originals.get(packetId);
    const retried = this.#local.retried.get(packetId);
    if (original === undefined) return;
    // an earlier connection may have left the id in use there, and its next message would be taken for a duplicate
    if (original.dup && this.#window.get(packetId)?.qos === 2) {
      this.#withdrawn.add(packetId);
      this.#remote.send({ type: 'pubrel', packetId, reason: REASON.success });
    }
    this.#originals.delete(packetId);
    this.#window.settled(packetId);
    this.#options.refusals.forget(packetId);
    if (retried === undefined) this.#intake.add({ ...original, dup: false }, isRefused);
    else {
      if (isRefused) this.#retries.refused(retried);
      this.#retries.putBack(packetId);
    }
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
    if (qos > 0 || packet.qos === 0) return prepared;
    this.#finishLocally(packet.packetId);
    return { ...prepared, packetId: 0 };
  }

  #acknowledged(ack: Puback | Pubrec): void {
    const { packetId, reason } = ack;
    const sent = this.#window.get(packetId);
    if (sent === undefined) return;
    this.#deniedAt = reason === REASON.notAuthorized ? this.#options.clock.monotonic() : undefined;
    this.#permits?.answered(packetId, reason !== REASON.notAuthorized && !this.#isBehindHeld(packetId));
    if (reason >= FAILURE) {
      this.#refused(sent, reason);
      return;
    }
    this.#options.counters.forwarded.out.value++;
    this.#window.accepted(sent);
    // with QoS 2, it stays in the window until its PUBCOMP
    if (ack.type === 'pubrec') {
      this.#releaseLocally(packetId);
      this.send();
    } else {
      this.#finishLocally(packetId);
      this.#settled(packetId);
    }
  }

  #refused(sent: Publish, reason: number): void {
    const { clock, refusals, report } = this.#options;
    const now = clock.monotonic();
    const original = this.#originals.get(sent.packetId);
    const isHeld = reason === REASON.notAuthorized;
    if (!isHeld) refusals.refused(sent, reason, now);
    if (!isHeld && original !== undefined && refusals.isFinal(sent, now)) {
      this.#deadLetter(original, reason === REASON.packetTooLarge ? 'too_large' : 'refused', reasonText(reason));
      this.#settled(sent.packetId);
      return;
    }
    report(`the other broker did not accept a message for ${sent.topic.slice(0, 200)}: ${reasonText(reason)}`);
    if (isHeld) this.#hold(sent.packetId, true);
    else this.#window.putAside(sent, now);
    this.send();
  }

  #settled(packetId: number): void {
    this.hasProgressed = true;
    this.#originals.delete(packetId);
    this.#window.settled(packetId);
    this.send();
  }

  /** The local session keeps the message until its dead letter is stored. */
  #deadLetter(packet: Publish, reason: DropReason, why: string): void {
    const { clock, deadLetters, report } = this.#options;
    const local = this.#local;
    const retried = local.retried.get(packet.packetId);
    const message = toMessage(packet, packet.topic, clock.wall());
    const refused = {
      direction: 'out',
      message,
      why,
      place: retried === undefined ? local.placeOf(packet.packetId) : this.#retries.placeOf(retried),
      closes: why === CLOSES,
    } as const;
    this.hasProgressed = true;
    report(`a message for ${packet.topic.slice(0, 200)} was refused for good: ${why}`);
    void deadLetters.keep(refused, local).then(() => local.hasEnded || this.#dropOutgoing(packet, reason, why));
  }

  #dropOutgoing({ topic, qos, dup, packetId }: Publish, reason: DropReason, why?: string): void {
    this.#options.counters.drop('out', reason, topic, why);
    this.#options.refusals.forget(packetId);
    // an earlier connection may have left the id in use there, so the session sends a PUBREL until it is answered
    if (dup && qos === 2 && (this.#connack.properties.maximumQos ?? 2) === 2) this.#releaseLocally(packetId);
    else if (qos > 0) this.#finishLocally(packetId);
  }

  #releaseLocally(packetId: number): void {
    this.#retries.settle(packetId, () => this.#local.receive({ type: 'pubrec', packetId, reason: REASON.success }));
  }

  #finishLocally(packetId: number): void {
    this.#retries.settle(packetId, () => this.#local.finish(packetId));
  }
}

function sizeOf(packet: Publish, version: Version): number {
  return encodePacket(packet, version).reduce((bytes, chunk) => bytes + chunk.length, 0);
}
