import { Duplex } from 'node:stream';
import type { Message, TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import type { ClientLog } from '@robustmq/broker-common/internal/net';
import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import { type Clock, isStorageError, type Principal, type RobustError, type Shard } from '@robustmq/core';
import { Condition, lruCache } from '@robustmq/core/internal/runtime';
import { isShardLimitError } from '@robustmq/core/internal/topics';
import { encodePacket, type Outgoing } from '../codec/packet/packet.ts';
import { REASON } from '../codec/reason-codes.ts';
import { Connection, type ConnectionServices } from '../connection.ts';
import type { LiveFeed } from '../fanout/live-feed.ts';
import type { ShardOffset } from '../fanout/shared-group.ts';
import { isServerOnly, onStored } from '../handlers/publish.ts';
import type { ResumedSession } from '../session/commands.ts';
import type { InFlight, Outbound } from '../session/outbox.ts';
import type { SessionEnd } from '../session/port.ts';
import type { Positions, StoredShardOffset } from '../session/records.ts';
import { FAILURE } from '../session/session.ts';
import { SysTopics } from '../sys-topics.ts';
import { encodeConnect, encodeSubscribe, encodeUnsubscribe, type MessagePacket } from './client-codec.ts';
import type { StoredBacklog } from './discarded-backlog.ts';
import { keptFilters } from './edited-filters.ts';
import type { HeldLog } from './held/log.ts';
import type { HeldMessage } from './held/records.ts';
import { limitedToMqtt, type Reach } from './mqtt-only.ts';
import { MAX_MQTT_PACKET_BYTES } from './remote-link.ts';
import { MAX_WINDOW } from './settings.ts';
import type { Filters } from './topic-rules.ts';

const MAX_REFUSED_NAMES = 10_000;

/** The reason code with which the local session answers a message that may be stored later. */
export const TRY_AGAIN: number = REASON.quotaExceeded;

/** Whoever may edit the configuration decides what a bridge reads and writes, so access rules do not apply. */
const PRINCIPAL: Principal = { ...ANONYMOUS, name: '$bridge', role: 'admin' };
const NEVER_EXPIRES = 0xffff_ffff;
/** A message published under this name is acknowledged in its turn, and not stored. */
export const DISCARDED = '$bridge/discarded';
const EXCLUDED = 'a topic has this name, and the bridge does not reach that topic';
const MAX_UNREAD_BYTES = 262_144;
/** Errors that the same message would get again. */
const PERMANENT = [
  'BATCH_TOO_LARGE',
  'BATCH_INVALID',
  'SCHEMA_MISMATCH',
  'KEY_MISSING',
  'TOPIC_INVALID',
  'TOPIC_MIRRORED',
  'INVALID_ARGUMENT',
  'PRIORITY_MISMATCH',
] as const;
/** How long an error that concerns only some names may hold back the incoming messages of all. */
const NAME_TIMEOUT_MS = 60_000;
/** Retained messages that are resent wait in the session's queue up to this size. */
const MAX_RESENT_BYTES = 262_144;

export interface LocalEvents {
  packet(packet: MessagePacket): void;
  /** An incoming message of QoS 1 or 2 was stored, perhaps after the connection has ended. */
  stored(): void;
  /** An incoming message was refused for good. It is acknowledged when the promise resolves. */
  refused(message: Message, why: string): Promise<void>;
  /** The same for a message that cannot be kept. It is acknowledged at once. */
  dropped(name: string, why: string): void;
  /** A problem with an incoming message that is not dropped. */
  problem(text: string): void;
  /** The session reads again after {@link LocalClient.isBehind}. */
  drained(): void;
}

/**
 * A bridge's side on this broker: a connection without a socket, with a persistent session. The session provides the
 * stored positions, redelivery, QoS 2 and failover. Packets from it are handed over as objects. Packets to it pass
 * through the transport as bytes, which applies backpressure.
 */
export class LocalClient extends Connection {
  readonly #ended = Promise.withResolvers<string>();
  /** Resolves to the reason when the connection has ended. */
  readonly ended: Promise<string> = this.#ended.promise;
  /** The retained messages in the topics that the bridge may read. */
  readonly retained: Pick<ConnectionServices['retained'], 'find' | 'hasRoomFor'>;
  /** What the session had when it was resumed. */
  storedBacklog: StoredBacklog = { filters: [], next: [] };
  /** The held messages that are in flight, by packet id. */
  readonly retried: Map<number, HeldMessage> = new Map();
  readonly #stream: Duplex;
  readonly mapping: TopicMapping;
  readonly #feed: LiveFeed;
  readonly #clock: Clock;
  /** The incoming messages that are being stored, by token. Token 0 has the latest of QoS 0. */
  readonly #storing = new Map<number, Message>();
  /** By name: when an error began that concerns only some names. */
  readonly #refusedSince = lruCache<string, number>(MAX_REFUSED_NAMES);
  #refusedAt = 0;
  /** While retained messages are resent: the names that have had a newer one in either direction. */
  #changed: Set<string> | undefined;
  readonly #resent = new Condition();
  /** The filters that the session is to have. */
  #filters: Filters = new Map();
  #events: LocalEvents | undefined;
  /** Packets that the session sent before {@link forwardTo}. */
  #early: MessagePacket[] = [];
  #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  #isWritable = false;
  #onReply: ((reply: Outgoing) => void) | undefined;

  constructor(services: ConnectionServices, log: ClientLog, bridge: Reach) {
    const stream = new Duplex({
      readableHighWaterMark: MAX_UNREAD_BYTES,
      read: () => queueMicrotask(() => this.#events?.drained()),
      write: (_chunk, _encoding, done) => done(),
    });
    const address = { host: 'bridge', port: 0 };
    const own = limitedToMqtt(servicesOfBridge(services), bridge);
    super(stream, own, log, { ...address, endpoint: address, listener: 'bridge' });
    this.#stream = stream;
    this.#feed = services.feed;
    this.mapping = services.feed.mapping;
    const scope = { mayReadFrom: this.mayReadFrom.bind(this) };
    this.retained = {
      find: (filter, keeps, after) => services.retained.find(filter, keeps, after, scope),
      hasRoomFor: (message) => services.retained.hasRoomFor(message),
    };
    this.#clock = services.clock;
  }

  /** Opens the session with the part of its backlog that these filters match. @throws if it cannot be opened now */
  async resume(clientId: string, filters: Filters): Promise<void> {
    this.#filters = filters;
    const sessionExpiry = NEVER_EXPIRES;
    await this.#request(encodeConnect({ version: 5, clientId, cleanStart: false, sessionExpiry, keepAlive: 0 }));
  }

  /** @throws if the session cannot be deleted now */
  async delete(clientId: string): Promise<void> {
    await this.#request(encodeConnect({ version: 5, clientId, cleanStart: true, sessionExpiry: 0, keepAlive: 0 }));
  }

  /** Stores the new subscriptions before it removes the old ones, so that a crash in between loses no position. */
  async storeFilters(): Promise<void> {
    if (this.#filters.size > 0) await this.#request(encodeSubscribe(1, this.#filters, 5));
    const obsolete = this.storedBacklog.filters
      .map(({ filter }) => filter)
      .filter((filter) => !this.#filters.has(filter));
    if (obsolete.length > 0) await this.#request(encodeUnsubscribe(1, obsolete, 5));
  }

  forwardTo(events: LocalEvents): void {
    this.#events = events;
    for (const packet of this.#early.splice(0)) events.packet(packet);
  }

  /** Whether the session has more unprocessed packets than it should be given. */
  get isBehind(): boolean {
    return this.#unreadBytes + this.#stream.readableLength > MAX_UNREAD_BYTES;
  }

  /** Lets the session send messages, or holds them back in the log. */
  setWritable(isWritable: boolean): void {
    if (isWritable === this.#isWritable || this.hasEnded) return;
    this.#isWritable = isWritable;
    // the session sends at once when it becomes writable, and the caller may be within such a call
    if (isWritable) queueMicrotask(() => this.#isWritable && !this.hasEnded && this.session.writable(true));
    else this.session.writable(false);
  }

  receive(packet: MessagePacket): void {
    this.#push(encodePacket(packet, 5));
  }

  /** Ends an outgoing message's exchange. For QoS 2, a PUBREC with an error does that in one step. */
  finish(packetId: number): void {
    if (this.session.outbox.get(packetId)?.qos === 2)
      this.receive({ type: 'pubrec', packetId, reason: REASON.unspecifiedError });
    else this.receive({ type: 'puback', packetId, reason: REASON.success });
  }

  /** Where an outgoing message is stored. */
  placeOf(packetId: number): ShardOffset | undefined {
    const flight = this.session.outbox.get(packetId);
    return flight?.shard && { shard: flight.shard, offset: flight.offset };
  }

  /** Resolves to a packet id for a held message. With QoS 2 it is stored first. */
  async reserve(held: HeldMessage, shard: Shard | undefined): Promise<number> {
    const flight = this.session.outbox.reserve(held.message.qos === 2 ? 2 : 1, shard, held.offset);
    this.retried.set(flight.packetId, held);
    if (flight.qos === 2) await new Promise((resolve) => this.session.sending(flight, resolve));
    return flight.packetId;
  }

  /** Lets the session resend the held messages that an earlier connection left in flight. */
  resendFrom(log: HeldLog): void {
    const read = async ({ packetId, qos, offset }: InFlight, shard: Shard): Promise<Outbound | undefined> => {
      const [held] = (await log.read(offset, offset + 1)).held;
      if (held === undefined || !this.mayRead(held.message.topic)) return undefined;
      const retain = await log.keepsRetainFlag(held, this.retained);
      this.retried.set(packetId, held);
      return { message: held.message, qos, retain, identifiers: [], tail: { shard }, offset };
    };
    this.subscriber.readOwn = (flight) =>
      flight.shard && log.isIn(flight.shard) ? read(flight, flight.shard) : undefined;
  }

  /** `needsAck` raises a message from QoS 0 to 1, so that an outage keeps it. `onDropped` is told of the others. */
  treatQos0(hooks: Pick<LocalClient['subscriber'], 'needsAck' | 'onDropped' | 'droppedTo'>): void {
    Object.assign(this.subscriber, hooks);
  }

  /**
   * Lets `job` queue the retained messages that it reads, unless a newer one has passed meanwhile. They get QoS 1, so
   * that one which ends the connection is identified. The job must await what `resend` returns.
   */
  async resendingRetained(
    job: (resend: (message: Message) => Promise<void> | undefined) => Promise<void>,
  ): Promise<void> {
    const changed = new Set<string>();
    let queuedBytes = 0;
    const sent = async (): Promise<void> => {
      while (queuedBytes > 0 && !this.hasEnded) await this.#resent.wait();
    };
    this.#changed = changed;
    this.subscriber.onRetained = (name) => changed.add(name);
    await job((message) => {
      if (changed.has(message.topic) || !this.mayRead(message.topic)) return undefined;
      const bytes = 1024 + message.payload.length;
      const onSent = (): void => {
        queuedBytes -= bytes;
        if (queuedBytes === 0) this.#resent.notifyAll();
      };
      queuedBytes += bytes;
      this.session.take({ message, qos: 1, retain: true, identifiers: [], onSent });
      return queuedBytes < MAX_RESENT_BYTES ? undefined : sent();
    }).finally(() => {
      this.#changed = undefined;
      this.subscriber.onRetained = undefined;
    });
  }

  positions(): Positions {
    return this.subscriber.currentPositions();
  }

  /** The first unsent message of each shard, and the unacknowledged ones. */
  pending(): StoredShardOffset[] {
    const { next, sent } = this.positions();
    return [...next, ...sent.flatMap(({ place }) => (place === undefined ? [] : [place]))];
  }

  /** The first offset of each shard that is not in the session's queue either. */
  unread(): Map<Shard, number> {
    return this.#feed.positions(this.subscriber.inbox);
  }

  override send(packet: Outgoing): void {
    if (packet.type === 'connack') {
      this.session.writable(false);
      this.session.isNoLocal = true;
    }
    if (packet.type === 'connack' || packet.type === 'suback' || packet.type === 'unsuback') this.#onReply?.(packet);
    else if (packet.type === 'pingresp' || packet.type === 'disconnect') return;
    else if (this.#events === undefined) this.#early.push(packet);
    else this.#events.packet(packet);
  }

  /** This connection stays open while the link is down, so its events would mislead. */
  protected override get hasEvents(): boolean {
    return false;
  }

  protected override get isBridge(): boolean {
    return true;
  }

  protected override opened(resumed: ResumedSession | undefined): ResumedSession | undefined {
    if (resumed === undefined) return undefined;
    this.storedBacklog = { filters: resumed.filters, next: resumed.next };
    const filters = keptFilters(resumed.filters, this.#filters);
    this.#filters = new Map([...filters.map(({ filter, qos }) => [filter, qos] as const), ...this.#filters]);
    return { ...resumed, filters };
  }

  override publish(message: Message, token: number, packetId: number): void {
    if (message.topic === DISCARDED) {
      if (token !== 0) onStored(this.session, token, REASON.success);
      return;
    }
    if (!SysTopics.isIn(message.topic)) this.#storing.set(token, message);
    else if (token !== 0) this.#events?.stored();
    if (message.retain) this.#changed?.add(message.topic);
    if (message.retain && !this.retained.hasRoomFor(message)) {
      // waiting for room could take for ever, and would hold back every later message
      this.#events?.problem('an incoming message was stored without its retain flag: too many names have one');
      super.publish({ ...message, retain: false }, token, packetId);
    } else super.publish(message, token, packetId);
  }

  /** Why an incoming message may not have this name, if it may not. */
  denialOf(name: string): string | undefined {
    if (isServerOnly(name)) return 'the name is reserved';
    return this.authorize('write', name) ? undefined : EXCLUDED;
  }

  /** Happens only if a topic took the name while the message was waiting. */
  override publishDenied(topic: string): void {
    this.#events?.dropped(topic, EXCLUDED);
  }

  override close(end: SessionEnd): void {
    if (!this.hasEnded) this.subscriber.dropUnsent();
    super.close(end);
    this.#stream.destroy();
    this.#resent.notifyAll();
    this.#ended.resolve(end.why);
  }

  protected override onPublishResult(
    token: number,
    error: RobustError | undefined,
    topic: string,
    success: number,
  ): void {
    const message = this.#storing.get(token);
    const answer = (reason: number): void => super.onPublishResult(token, undefined, topic, reason);
    this.#storing.delete(token);
    if (error === undefined) {
      if (this.#refusedSince.has(topic)) this.#refusedSince.clear();
      this.#events?.stored();
      answer(success);
    } else if (token !== 0 && !this.#isFinal(error, topic)) {
      this.#events?.problem(`an incoming message for ${topic.slice(0, 200)} cannot be stored now: ${error.message}`);
      answer(TRY_AGAIN);
    } else if (message?.topic === topic)
      void this.#events?.refused(message, error.message).then(() => answer(REASON.unspecifiedError));
    else {
      this.#events?.dropped(topic, error.message);
      answer(REASON.unspecifiedError);
    }
  }

  /** A full queue or a missing topic has many names, so they share one timeout until one of them is stored. */
  #isFinal(error: RobustError, topic: string): boolean {
    if (isStorageError(error, ...PERMANENT)) return true;
    if (!isStorageError(error, 'TOPIC_UNKNOWN', 'QUEUE_FULL') && !isShardLimitError(error)) return false;
    const now = this.#clock.monotonic();
    if (now - this.#refusedAt > 5 * NAME_TIMEOUT_MS) this.#refusedSince.clear();
    const [since = now] = this.#refusedSince.values();
    this.#refusedSince.set(topic, since);
    this.#refusedAt = now;
    return now - since >= NAME_TIMEOUT_MS;
  }

  async #request(packet: Uint8Array): Promise<void> {
    const reply = new Promise<Outgoing>((resolve) => (this.#onReply = resolve));
    this.#push([packet]);
    const result = await Promise.race([reply, this.ended]);
    if (typeof result === 'string') throw new Error(result);
    if (result.type === 'connack' && result.code >= FAILURE) throw new Error(await this.ended);
    if (result.type === 'suback' && result.codes.some((code) => code >= FAILURE))
      throw new Error('the bridge cannot subscribe on this broker now');
  }

  /** Never delivers within the call, because the session may be sending. */
  #push(chunks: readonly Uint8Array[]): void {
    if (this.#unread.length === 0) queueMicrotask(() => this.#flush());
    for (const chunk of chunks) {
      this.#unread.push(chunk);
      this.#unreadBytes += chunk.length;
    }
  }

  #flush(): void {
    const bytes = Buffer.concat(this.#unread);
    this.#unread = [];
    this.#unreadBytes = 0;
    if (this.hasEnded) return;
    this.#stream.push(bytes);
    this.#events?.drained();
  }
}

/** The limits for clients do not apply. The size of incoming messages is limited on the remote link. */
function servicesOfBridge(services: ConnectionServices): ConnectionServices {
  return {
    ...services,
    settings: {
      ...services.settings,
      maxPacketBytes: MAX_MQTT_PACKET_BYTES,
      maxSessionExpiryMs: NEVER_EXPIRES * 1000,
      maxKeepAliveMs: 0,
      maxInflight: MAX_WINDOW,
      maxSubscriptions: Number.POSITIVE_INFINITY,
      receiveMaximum: 65_535,
    },
    identify: () => PRINCIPAL,
    isValid: () => true,
    meter: () => undefined,
    authorize: () => true,
    authorizeShared: () => true,
    mayRead: () => true,
    mayReadFrom: () => true,
    hasReturned: undefined,
    closed: () => {},
  };
}
