import type { Clock, Timer } from '@robustmq/core';
import type { Connack } from '../codec/packet/connack.ts';
import type { Version } from '../codec/packet/connect.ts';
import { encodePacket } from '../codec/packet/packet.ts';
import type { Puback } from '../codec/packet/puback.ts';
import type { Publish } from '../codec/packet/publish.ts';
import type { Pubrec } from '../codec/packet/pubrec.ts';
import { REASON } from '../codec/reason-codes.ts';
import { FAILURE } from '../session/session.ts';
import { type MessagePacket, reasonText } from './client-codec.ts';
import type { BridgeCounters, DropReason } from './counters.ts';
import { IncomingQueue } from './incoming-queue.ts';
import { discarded, type LocalClient, TRY_AGAIN } from './local-client.ts';
import type { LoopMarks } from './loop-marks.ts';
import type { RemoteLink } from './remote-link.ts';
import { SendWindow, type Suspects } from './send-window.ts';
import { MAX_WINDOW } from './settings.ts';
import type { TopicRules } from './topic-rules.ts';

/** Mosquitto's receive maximum, which MQTT 3.1.1 cannot announce. It loses QoS 2 messages beyond it. */
const MQTT_3_WINDOW = 20;
/** The first delay before a message is tried again. */
const RETRY_MS = 1000;

/** The parts of a bridge that outlive a connection. */
export interface RelayOptions {
  readonly clock: Clock;
  readonly version: Version;
  readonly maxInflight: number | undefined;
  readonly maxRetryMs: number;
  readonly dropRefusedAfterMs: number | undefined;
  readonly rules: { readonly in: TopicRules; readonly out: TopicRules };
  readonly marks: LoopMarks | undefined;
  readonly suspects: Suspects;
  readonly counters: BridgeCounters;
  /** Shows a problem that does not end the connection. */
  report(problem: string): void;
}

/**
 * Passes packets between the local session and the session at the other broker, under the same packet ids. The relay
 * acknowledges no message that it passes on, so each session keeps a message until the other one has stored it.
 */
export class Relay {
  /** Whether the other broker has settled an outgoing message. */
  hasProgressed = false;
  readonly #options: RelayOptions;
  readonly #local: LocalClient;
  readonly #remote: RemoteLink;
  readonly #connack: Connack;
  readonly #queue: IncomingQueue;
  readonly #window: SendWindow;
  /** Packet ids of incoming messages that were dropped, until they are acknowledged. */
  readonly #discarded = new Set<number>();
  /** Packet ids that the relay itself has released in the local session. */
  readonly #released = new Set<number>();
  #isSending = false;
  #timer: Timer | undefined;

  constructor(
    options: RelayOptions,
    ends: { local: LocalClient; remote: RemoteLink; connack: Connack; fail: (why: string) => void },
  ) {
    const { local, connack } = ends;
    this.#options = options;
    this.#local = local;
    this.#remote = ends.remote;
    this.#connack = connack;
    this.#queue = new IncomingQueue({
      clock: options.clock,
      retryMs: Math.min(RETRY_MS, options.maxRetryMs),
      store: (packet) => local.receive(packet),
      // a refusal here is final, and some brokers close the connection when they are told of one
      acknowledge: (ack) => this.#remote.send({ ...ack, reason: REASON.success }),
      fail: ends.fail,
    });
    const { maxInflight = options.version === 5 ? MAX_WINDOW : MQTT_3_WINDOW } = options;
    this.#window = new SendWindow(
      Math.min(maxInflight, connack.properties.receiveMaximum ?? Infinity),
      options.suspects,
    );
    // A new session at the other broker never releases the packet ids of its predecessor. It uses them again, and those
    // messages would be taken for duplicates.
    for (const packetId of connack.sessionPresent ? [] : local.session.received) {
      this.#released.add(packetId);
      local.receive({ type: 'pubrel', packetId, reason: REASON.success });
    }
    local.forwardTo({
      packet: (packet) => this.#fromLocal(packet),
      refused: (name, why) => options.counters.drop('in', 'refused', name, why),
      problem: options.report,
      drained: () => this.#remote.setPaused(local.isBehind),
    });
  }

  /** Starts the outgoing messages. Until then, the bridge's own requests may use any free packet id. */
  start(): void {
    this.#isSending = true;
    this.send();
  }

  /** Sends the messages that the window and the socket allow. */
  send(): void {
    if (!this.#isSending) return;
    const window = this.#window;
    while (this.#remote.isWritable) {
      const packet = window.next();
      if (packet === undefined) break;
      this.#remote.send(packet);
      if (packet.qos === 0) this.#options.counters.forwarded.out.value++;
    }
    this.#local.setWritable(window.hasRoom && this.#remote.isWritable);
    if (window.setAside.length === 0 || this.#timer !== undefined) return;
    // waiting as long as the refusal has lasted doubles the delay each time
    const { clock, suspects, maxRetryMs } = this.#options;
    const refusedForMs = Math.min(...window.setAside.map(({ packetId }) => suspects.refusedForMs(packetId)));
    this.#timer = clock.timer(Math.min(Math.max(RETRY_MS, refusedForMs), maxRetryMs), () => {
      this.#timer = undefined;
      window.retrySetAside();
      this.send();
    });
  }

  fromRemote(packet: MessagePacket): void {
    if (packet.type === 'publish') this.#incoming(packet);
    else if (packet.type === 'puback' || packet.type === 'pubrec') this.#acknowledged(packet);
    else {
      this.#local.receive(packet);
      if (packet.type === 'pubcomp') this.#settled(packet.packetId);
    }
  }

  dropIncoming(packet: Publish, reason: DropReason, why?: string): void {
    this.#options.counters.drop('in', reason, packet.topic, why);
    if (packet.qos === 0) return;
    this.#discarded.add(packet.packetId);
    this.#queue.add(discarded(packet));
  }

  /** `isByPeer`: the other broker ended the connection, possibly because of a message. */
  close(isByPeer: boolean): void {
    this.#isSending = false;
    this.#timer?.cancel();
    this.#queue.close();
    if (isByPeer) this.#window.failed(this.#options.clock.monotonic());
  }

  #incoming(packet: Publish): void {
    const { rules, marks, counters } = this.#options;
    const topic = rules.in.rename(packet.topic);
    const user = topic && marks?.hasReturned(topic, packet) === false ? marks.add(topic, packet) : undefined;
    if (topic === undefined) this.dropIncoming(packet, 'no_rule');
    else if (marks !== undefined && user === undefined) this.dropIncoming(packet, 'loop');
    else {
      const renamed = { ...packet, topic, properties: { ...packet.properties, ...(user && { user }) } };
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
    const prepared = this.#forRemote(packet);
    if (typeof prepared === 'string') this.#dropOutgoing(packet, prepared);
    else if (packet.dup && this.#isGivenUp(packet))
      this.#dropOutgoing(packet, 'refused', 'the other broker has failed on it for longer than dropRefusedAfterMs');
    else this.#window.add(prepared);
    this.send();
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
    if (reason >= FAILURE && this.#keepsRefused(sent, reason)) return;
    if (reason >= FAILURE) this.#dropOutgoing(sent, 'refused', reasonText(reason));
    else {
      this.#options.counters.forwarded.out.value++;
      if (ack.type === 'pubrec') {
        this.#local.receive(ack);
        return; // it stays in the window until its PUBCOMP
      }
      this.#finishLocally(packetId);
    }
    this.#settled(packetId);
  }

  /** Sets a refused message aside. @returns false if it is to be dropped instead */
  #keepsRefused(sent: Publish, reason: number): boolean {
    const { clock, suspects, report } = this.#options;
    suspects.refused(sent.packetId, clock.monotonic());
    // the only refusal that concerns nothing but the message itself
    if (reason === REASON.payloadFormatInvalid || this.#isGivenUp(sent)) return false;
    report(`the other broker did not accept a message for ${sent.topic.slice(0, 200)}: ${reasonText(reason)}`);
    this.#window.setAsideRefused(sent);
    this.send();
    return true;
  }

  #isGivenUp({ packetId }: Publish): boolean {
    const { suspects, dropRefusedAfterMs = Number.POSITIVE_INFINITY } = this.#options;
    return suspects.refusedForMs(packetId) >= dropRefusedAfterMs;
  }

  #settled(packetId: number): void {
    this.hasProgressed = true;
    this.#window.settled(packetId);
    this.send();
  }

  #dropOutgoing({ topic, qos, packetId }: Publish, reason: DropReason, why?: string): void {
    this.#options.counters.drop('out', reason, topic, why);
    this.#options.suspects.forget(packetId);
    if (qos > 0) this.#finishLocally(packetId);
  }

  /** Ends a message's exchange in the local session. For QoS 2, a PUBREC with an error does that in one step. */
  #finishLocally(packetId: number): void {
    if (this.#local.session.outbox.get(packetId)?.qos === 2)
      this.#local.receive({ type: 'pubrec', packetId, reason: REASON.unspecifiedError });
    else this.#local.receive({ type: 'puback', packetId, reason: REASON.success });
  }
}

function sizeOf(packet: Publish, version: Version): number {
  return encodePacket(packet, version).reduce((bytes, chunk) => bytes + chunk.length, 0);
}
