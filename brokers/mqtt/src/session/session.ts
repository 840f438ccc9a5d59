/**
 * A connection's protocol state, from the CONNECT to the end. The packet handlers are in `../handlers`, one file per
 * packet. Together they form a pure state machine: packets and outcomes go in, calls on {@link SessionPort} come out.
 * It has no socket, timer or storage, and the clock is injected. Its I/O layer is `connection.ts`.
 */

import { EMPTY_MAP, EMPTY_SET, type LazyMap, type LazySet, withEntry } from '@robustmq/broker-common/internal/runtime';
import type { Clock } from '@robustmq/core';
import { deletionTime } from '@robustmq/core/internal/runtime';
import type { Connect, Version } from '../codec/packet/connect.ts';
import { encodePacket, type Outgoing } from '../codec/packet/packet.ts';
import { type DisconnectReason, REASON } from '../codec/reason-codes.ts';
import { ConnectRefused, MqttError } from '../errors.ts';
import type { DeliverySink } from '../fanout/inbox.ts';
import type { GroupMembership, ShardOffset } from '../fanout/shared-group.ts';
import type { Delivery } from '../fanout/subscription.ts';
import { AckQueue } from './ack-queue.ts';
import { toPublish } from './message-packets.ts';
import { type InFlight, type Outbound, Outbox, type OutboxPort } from './outbox.ts';
import type { DelayedWill, SessionPort } from './port.ts';

export interface SessionLimits {
  readonly receiveMaximum: number;
  readonly topicAliasMaximum: number;
  readonly maxPacketBytes: number;
  /** Maximum QoS 1 and 2 messages in flight to a client that sets no receive maximum, or a larger one. */
  readonly maxInflight: number;
  readonly maxQueuedBytes: number;
  readonly maxQueuedMessages: number;
  readonly maxSessionExpiryMs: number;
  readonly maxKeepAliveMs: number;
}

/** The connected client. */
export interface Client {
  readonly id: string;
  readonly version: Version;
  readonly connect: Connect;
  /** Seconds; 0: none. */
  readonly keepAlive: number;
  /** Seconds that the session outlives the connection. */
  expiry: number;
  /** Cancelled by a DISCONNECT. */
  will: DelayedWill | undefined;
}

/**
 * The default in-flight limit for a bridge client, which is Mosquitto's receive maximum. Mosquitto cannot announce that
 * limit when it bridges over MQTT 3, and loses QoS 2 messages beyond it.
 */
const BRIDGE_WINDOW = 20;

export class Session implements DeliverySink, OutboxPort {
  readonly limits: SessionLimits;
  readonly port: SessionPort;
  readonly clock: Clock;
  /** Pending acknowledgements of the client's PUBLISHes. */
  readonly acks: AckQueue = new AckQueue();
  /** Packet ids of QoS 2 messages that are being stored. */
  arriving: LazySet<number> = EMPTY_SET;
  /** Packet ids of stored QoS 2 messages. Until the client releases an id, a PUBLISH with it is a duplicate. */
  received: LazySet<number> = EMPTY_SET;
  /** Packet ids whose last message was refused. */
  refused: LazySet<number> = EMPTY_SET;
  /** Topic aliases that the client has set. */
  aliases: LazyMap<number, string> = EMPTY_MAP;
  /**
   * True if one of the client's subscriptions has No Local, so the records that it publishes must carry its client id.
   */
  isNoLocal = false;
  /** For a persistent session: the epoch of the shard that stores it, which selects its packet ids. */
  epoch = 0;
  #outboundAliases: LazyMap<string, number> = EMPTY_MAP;
  #state: 'waiting' | 'opening' | 'connected' | 'closed' = 'waiting';
  #client: Client | undefined;
  #outbox: Outbox | undefined;

  constructor(limits: SessionLimits, port: SessionPort, clock: Clock) {
    this.limits = limits;
    this.port = port;
    this.clock = clock;
  }

  /** Throws before the CONNECT. */
  get client(): Client {
    if (this.#client === undefined) throw new Error('the client is not known until its CONNECT has been received');
    return this.#client;
  }

  /** Throws before the session has started. */
  get outbox(): Outbox {
    if (this.#outbox === undefined) throw new Error('the outbox is not available until the session has started');
    return this.#outbox;
  }

  get clientId(): string {
    return this.#client?.id ?? '';
  }

  get connected(): boolean {
    return this.#state === 'connected';
  }

  get closed(): boolean {
    return this.#state === 'closed';
  }

  /** Undefined before the CONNECT. */
  get version(): Version | undefined {
    return this.#client?.version;
  }

  /**
   * The connection is closed if nothing is received for this long. `Infinity` if the client disabled keep alive
   * [MQTT-3.1.2-22].
   */
  get idleTimeoutMs(): number {
    const seconds = this.#client?.keepAlive ?? 0;
    return seconds === 0 ? Number.POSITIVE_INFINITY : seconds * 1500;
  }

  /** The client id to store with published records, if a No Local subscription requires it. */
  get publisherNote(): string | undefined {
    return this.isNoLocal ? this.clientId : undefined;
  }

  /** The group's messages that the client has not acknowledged. */
  open(group: GroupMembership): ShardOffset[] {
    return this.#outbox?.open(group) ?? [];
  }

  /** The packet ids of shared subscriptions' QoS 2 messages that are being stored, and so were not sent yet. */
  unsentSharedIds(): number[] {
    const flights = [...(this.#outbox?.inFlight() ?? [])];
    return flights.flatMap(({ group, state, packetId }) =>
      group !== undefined && state === 'storing' ? packetId : [],
    );
  }

  /** Like {@link open}, but for use after the client has disconnected. */
  unacknowledgedAtDisconnect(group: GroupMembership): ShardOffset[] {
    return this.#outbox?.reassignableAfterDisconnect(group) ?? [];
  }

  /**
   * Handles a message that the client rejected. No other client gets it [MQTT-4.8.2-6]; a group's message stays in
   * flight until its dead letter is durable.
   */
  rejected(flight: InFlight, then: () => void): void {
    const { group, shard, offset } = flight;
    if (group === undefined || shard === undefined) then();
    else if (flight.isRejected !== true) {
      flight.isRejected = true;
      this.port.reject(group, { shard, offset }, () => this.connected && then());
    }
  }

  get queuedBytes(): number {
    return this.#outbox?.queuedBytes ?? 0;
  }

  /** Called when the CONNECT is valid and the session lookup begins. */
  opening(client: Client): void {
    this.#client = client;
    this.#state = 'opening';
  }

  /** Called just before the CONNACK is sent. */
  start(): void {
    const { properties, isBridge } = this.client.connect;
    const { receiveMaximum = isBridge ? BRIDGE_WINDOW : this.limits.maxInflight } = properties;
    this.#outbox = new Outbox(
      {
        window: Math.min(receiveMaximum, this.limits.maxInflight),
        maxBytes: this.limits.maxQueuedBytes,
        maxMessages: this.limits.maxQueuedMessages,
      },
      this,
      this.epoch,
    );
    this.#state = 'connected';
  }

  /** Handles malformed input or a protocol violation. Other errors are not the client's fault, and are rethrown. */
  failed(error: unknown): void {
    if (!(error instanceof MqttError)) throw error;
    if (this.#state === 'closed') return;
    if (error instanceof ConnectRefused && this.#state !== 'connected') {
      this.port.send(
        {
          type: 'connack',
          sessionPresent: false,
          code: error.version === 5 ? error.reason : error.returnCode,
          properties: {},
        },
        error.version,
      );
      this.end(error.message);
      return;
    }
    this.#fail(error.reason, error.message);
  }

  /** The broker closes the connection, for example after a takeover, at shutdown or on a keep alive timeout. */
  kick(reason: DisconnectReason, why: string): void {
    if (this.#state !== 'closed') this.#fail(reason, why);
  }

  /** The socket is closed or closing. `reason` is given if the broker closed it. */
  lost(why: string, reason?: DisconnectReason): void {
    if (this.#state !== 'closed') this.end(why, false, reason);
  }

  /** `isGraceful`: the client sent a DISCONNECT. */
  end(why: string, isGraceful = false, reason?: number): void {
    const hasSession = this.#state === 'connected';
    this.#state = 'closed';
    this.port.close({
      why,
      reason,
      will: hasSession ? this.#client?.will : undefined,
      isGraceful,
      expiry: this.#client?.expiry ?? 0,
    });
    this.#outbox?.clear();
  }

  hasRoom(): boolean {
    return this.#state === 'connected' && (this.#outbox?.hasRoom() ?? false);
  }

  take(delivery: Delivery | Outbound): void {
    this.#outbox?.take(delivery);
  }

  queuedMessages(): Outbound[] {
    return this.#outbox?.queuedMessages() ?? [];
  }

  writable(yes: boolean): void {
    if (this.#outbox === undefined) return;
    this.#outbox.writable = yes;
    if (yes) this.pump();
  }

  /** Sends waiting messages after the client has freed capacity. */
  pump(): void {
    this.#outbox?.pump();
    if (this.hasRoom()) this.port.drained();
  }

  /** [MQTT-3.1.2-24]: packets above the client's maximum packet size are not sent. */
  fits(packet: Outgoing): boolean {
    const limit = this.#client?.connect.properties.maximumPacketSize;
    if (limit === undefined) return true;
    let bytes = 0;
    for (const chunk of encodePacket(packet, this.client.version)) bytes += chunk.length;
    return bytes <= limit;
  }

  /** Called by the outbox. */
  sending(flight: InFlight, then: (isGranted: boolean) => void): void {
    this.port.remember({ type: 'sending', flight }, () => this.claim(flight, then));
  }

  claim(flight: InFlight, then: (isGranted: boolean) => void): void {
    if (flight.unclaimedIn === undefined || this.port.claim === undefined) then(true);
    else
      this.port.claim(flight, (isGranted) => {
        then(isGranted);
        // no acknowledgement will ask for more messages
        if (!isGranted && this.connected) this.pump();
      });
  }

  /** Called by the outbox. */
  deliver(outbound: Outbound, packetId: number, isRepeated: boolean): boolean {
    const { properties, expiresAt } = outbound.message;
    const now = properties.expiry === undefined && expiresAt === undefined ? 0 : deletionTime(this.clock);
    const packet = toPublish(outbound, packetId, this.client.version, now, isRepeated);
    if (packet === undefined) this.port.messageExpired?.();
    if (packet === undefined || !this.fits(packet)) {
      // Treat the message as delivered [MQTT-3.1.2-25]. Its packet id is already stored, so the next connection would
      // otherwise get it as a duplicate.
      if (outbound.qos === 2) this.port.remember({ type: 'forgotten', packetId }, () => {});
      return false;
    }
    this.port.send(this.#aliased(packet));
    return true;
  }

  /** Assigns aliases to the first names sent, up to the client's maximum [MQTT-3.1.2-26]. */
  #aliased<P extends ReturnType<typeof toPublish> & object>(packet: P): P {
    const { topicAliasMaximum = 0 } = this.client.connect.properties;
    if (topicAliasMaximum === 0) return packet;
    const known = this.#outboundAliases.get(packet.topic);
    const topicAlias = known ?? this.#outboundAliases.size + 1;
    if (topicAlias > Math.min(topicAliasMaximum, this.limits.topicAliasMaximum)) return packet;
    const topic = known === undefined ? packet.topic : '';
    const aliased = { ...packet, topic, properties: { ...packet.properties, topicAlias } };
    if (!this.fits(aliased)) return packet;
    this.#outboundAliases = withEntry(this.#outboundAliases, packet.topic, topicAlias);
    return aliased;
  }

  #fail(reason: number, why: string): void {
    if (this.#state === 'connected' && this.version === 5) this.port.send({ type: 'disconnect', reason });
    this.end(why, false, reason);
  }
}

/** MQTT 5 reason codes from this value up are failures. */
export const FAILURE: number = REASON.unspecifiedError;
