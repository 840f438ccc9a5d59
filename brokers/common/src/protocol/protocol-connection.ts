import type { Duplex } from 'node:stream';
import {
  type BrokerContext,
  type ConnectedClient,
  type Counter,
  type Principal,
  type QuotaMeter,
  type RecordToWrite,
  RobustError,
  type StoredRecord,
  type Timer,
} from '@robustmq/core';
import { errorMessage, Pace, Semaphore, sleep } from '@robustmq/core/internal/runtime';
import { identify } from '../access/identify.ts';
import type { Publisher } from '../log/publisher.ts';
import type { ClientLog } from '../net/client-log.ts';
import type { Peer } from '../net/listener-types.ts';
import { loginFrom } from '../net/login-from.ts';
import { sizeOf, validateRecord } from '../state/target.ts';
import { shardOf } from '../topics/partitioner.ts';
import { priorityShardOf } from '../topics/priority-shard.ts';
import { DisconnectWatch } from './disconnect-watch.ts';
import { FrameReader } from './frame-reader.ts';
import { FrameSocket } from './frame-socket.ts';
import type { Protocol, ProtocolClient, ProtocolSession } from './protocol.ts';
import { ReplyQueue } from './reply-queue.ts';
import type { ProtocolSettings } from './settings.ts';
import { requirePermission, topicToFollow, topicToUse } from './topic-access.ts';
import { TopicSubscription } from './topic-subscription.ts';

const MAX_LOGIN_FRAME_BYTES = 16_384;
const MAX_CONCURRENT_READS = 4;
const MAX_LISTED_TOPICS = 10;
/** Reasons can quote a client's input. */
const MAX_REASON_LENGTH = 500;
/** The longest time between two checks of a token's expiry, since the wall clock may jump. */
const EXPIRY_CHECK_MS = 60_000;

/** What the connections of one broker share. */
export interface ProtocolServices {
  readonly ctx: BrokerContext<ProtocolSettings>;
  readonly protocol: Protocol;
  readonly publisher: Publisher;
  readonly received: Counter;
  readonly sent: Counter;
  readonly readingAhead: Set<DisconnectWatch>;
}

/** Runs a protocol's session, and applies the node's permissions, quotas and limits to what it does. */
export class ProtocolConnection implements ProtocolClient {
  readonly socket: FrameSocket;
  readonly #services: ProtocolServices;
  readonly #ctx: BrokerContext<ProtocolSettings>;
  readonly #stream: Duplex;
  readonly #peer: Peer;
  readonly #log: ClientLog;
  readonly #pace: Pace;
  readonly #frames: FrameReader;
  readonly #watch: DisconnectWatch;
  readonly #replies: ReplyQueue;
  readonly #subscriptions = new Map<string, TopicSubscription>();
  /** By engine instance, so that a store that hangs delays only its own topics. */
  readonly #reads = new Map<string, Semaphore>();
  /** Aborted once no further frames are handled. */
  readonly #ending = new AbortController();
  readonly #connectedAt: number;
  #session: ProtocolSession | undefined;
  #principal: Principal | undefined;
  #clientId: string;
  #meter: QuotaMeter | undefined;
  /** Set while deliveries exceed the quota. */
  #throttled: Promise<void> | undefined;
  /** The login deadline, and later the token's expiry. */
  #timer: Timer;
  /** Set once the client has left. */
  #frameDeadline: Timer | undefined;
  #finished: (() => void) | undefined;

  constructor(services: ProtocolServices, stream: Duplex, peer: Peer, log: ClientLog) {
    const { ctx, protocol } = services;
    const { clock, config } = ctx;
    this.#services = services;
    this.#ctx = ctx;
    this.#stream = stream;
    this.#peer = peer;
    this.#log = log;
    this.#clientId = `${peer.host}:${peer.port}`;
    this.#pace = new Pace(clock);
    this.#connectedAt = clock.monotonic();
    this.socket = new FrameSocket(stream, peer.isWebSocket === true);
    this.#replies = new ReplyQueue(
      (frame) => this.socket.write(frame),
      (error) => this.close(errorMessage(error)),
    );
    this.#frames = new FrameReader(ctx, {
      frameLength: (bytes) => protocol.frameLength(bytes),
      maxBytes: () => (this.#principal ? config.maxFrameBytes : Math.min(config.maxFrameBytes, MAX_LOGIN_FRAME_BYTES)),
      stalled: () => this.close('the frame did not arrive in time'),
    });
    this.#timer = clock.timer(config.connectTimeoutMs, () => this.close('the client did not log in in time'));
    this.#watch = new DisconnectWatch(stream, clock, services.readingAhead, () => this.#windDown());
  }

  /** Resolves when the client has disconnected and the frames that it sent are handled. Never rejects. */
  run(): Promise<void> {
    return new Promise((resolve) => {
      this.#finished = resolve;
      void this.#serve().then(resolve);
    });
  }

  async #serve(): Promise<void> {
    try {
      this.#session = this.#services.protocol.accept(this);
      for await (const chunk of this.#stream) if (!this.#ending.signal.aborted) await this.#receive(chunk);
      this.close();
    } catch (error) {
      this.close(errorMessage(error));
    }
  }

  async login(credentials: Parameters<ProtocolClient['login']>[0]): Promise<void> {
    if (this.#principal !== undefined) throw new RobustError('REQUEST_INVALID', 'the client is already logged in');
    const client = { protocol: this.#services.protocol.name, clientId: credentials.clientId ?? this.#clientId };
    const principal = await identify(this.#ctx, {
      ...credentials,
      ...client,
      ...loginFrom(client.protocol, this.#peer),
    });
    if (principal === undefined) throw new RobustError('NOT_AUTHORIZED', 'the login was refused');
    this.#principal = principal;
    this.#clientId = client.clientId;
    this.#meter = this.#ctx.authenticator.meter(principal, client);
    this.recheck();
    this.#requireLogin();
  }

  async publish(name: string, message: Omit<RecordToWrite, 'timestamp'>): Promise<void> {
    const { storage, clock, schemas } = this.#ctx;
    const { publisher, received } = this.#services;
    const principal = this.#requireLogin();
    const topic = await topicToUse(this.#ctx, principal, 'write', name);
    const record = { ...message, timestamp: clock.wall() };
    const index = priorityShardOf(topic, record) ?? shardOf(record.key ?? Buffer.from(this.#clientId), topic.shards);
    const shard = storage.shard(topic, index);
    const refusal = validateRecord({ shard, record });
    if (refusal !== undefined) throw refusal;
    await schemas.check(topic, [record], principal);
    const bytes = sizeOf(record);
    const throttleMs = this.#meter?.take({ messagesIn: 1, bytesIn: bytes }) ?? 0;
    if (throttleMs > 0) await sleep({ clock, signal: this.#ending.signal }, throttleMs);
    for (;;) {
      // the connection may have ended during a wait, because an earlier record failed
      this.#requireLogin();
      const capacity = publisher.reserve(shard, bytes);
      if (capacity === undefined) break;
      await capacity;
    }
    publisher.publish(shard, record, bytes, this.#replies, this.#replies.addRecord(), name);
    received.value++;
  }

  async subscribe(
    id: string,
    name: string,
    encode: (record: StoredRecord, shard: number) => Uint8Array,
  ): Promise<void> {
    const { maxSubscriptions } = this.#ctx.config;
    if (this.#subscriptions.has(id)) throw new RobustError('REQUEST_INVALID', `the subscription ${id} already exists`);
    if (this.#subscriptions.size >= maxSubscriptions)
      throw new RobustError('REQUEST_INVALID', `a connection can have at most ${maxSubscriptions} subscriptions`);
    const topic = await topicToFollow(this.#ctx, this.#requireLogin(), name);
    const principal = this.#requireLogin();
    const subscription = new TopicSubscription(this.#ctx, topic, {
      readsOn: (instance) => this.#readsOn(instance),
      pace: this.#pace,
      logger: this.#log,
      ready: () => this.#throttled ?? this.socket.ready(),
      deliver: (record, shard) => {
        requirePermission(this.#ctx, principal, 'read', topic);
        this.#deliver(encode(record, shard));
      },
      failed: (error) => this.close(errorMessage(error)),
    });
    this.#subscriptions.set(id, subscription);
    try {
      await subscription.start();
      subscription.refresh();
    } catch (error) {
      this.unsubscribe(id);
      throw error;
    }
  }

  unsubscribe(id: string): void {
    this.#subscriptions.get(id)?.stop();
    this.#subscriptions.delete(id);
  }

  reply(frame: Uint8Array): void {
    this.#replies.addReply(frame);
  }

  async end(reason?: string): Promise<void> {
    this.#stop();
    await this.#replies.emptied();
    this.close(reason);
  }

  /** Closes the connection without waiting for pending replies. */
  close(reason?: string): void {
    if (this.#replies.hasEnded) return;
    this.#replies.end();
    this.#watch.close();
    this.#stop();
    const why = reason?.slice(0, MAX_REASON_LENGTH);
    if (why !== undefined) this.#report(why);
    this.socket.end(this.#ctx.clock);
    void this.#notifyClosed(why);
    if (this.#frameDeadline !== undefined) this.#windDown();
  }

  /** Applies changes to users, rules and topics. */
  recheck(): void {
    const principal = this.#principal;
    if (principal === undefined || this.#ending.signal.aborted) return;
    const { authenticator, clock } = this.#ctx;
    this.#timer.cancel();
    if (principal.until !== undefined) {
      const delayMs = Math.max(1, Math.min(principal.until - clock.wall(), EXPIRY_CHECK_MS));
      this.#timer = clock.timer(delayMs, () => this.recheck());
    }
    if (!authenticator.isValid(principal)) this.close('the login is no longer valid');
    try {
      for (const subscription of this.#subscriptions.values()) {
        requirePermission(this.#ctx, principal, 'read', subscription.name);
        subscription.refresh();
      }
    } catch (error) {
      void this.end(errorMessage(error));
    }
  }

  describe(): ConnectedClient | undefined {
    if (this.#principal === undefined || this.#replies.hasEnded) return undefined;
    const { host, port, transport = 'tcp' } = this.#peer;
    const topics = [...this.#subscriptions.values()].map(({ name }) => name);
    return {
      protocol: this.#services.protocol.name,
      clientId: this.#clientId,
      user: this.#principal.name,
      peer: `${host}:${port}`,
      transport,
      connectedMs: this.#ctx.clock.monotonic() - this.#connectedAt,
      subscriptions: { count: topics.length, filters: topics.slice(0, MAX_LISTED_TOPICS) },
    };
  }

  async #receive(chunk: Buffer): Promise<void> {
    this.#watch.busy();
    try {
      for await (const frame of this.#frames.read(chunk)) {
        if (this.#ending.signal.aborted) return;
        await this.#session?.receive(frame);
        if (this.#frameDeadline !== undefined) this.#windDown();
        await this.#replies.waitForCapacity();
        // a client that does not read must not accumulate replies
        await this.socket.ready();
        await this.#pace.turn();
        if (this.#ending.signal.aborted) return;
      }
    } catch (error) {
      void this.end(errorMessage(error));
    } finally {
      this.#watch.idle();
    }
  }

  /** The frames of a client that has left are still handled, unless one blocks, as a session's long poll would. */
  #windDown(): void {
    const { clock, config } = this.#ctx;
    this.#frameDeadline?.cancel();
    if (this.#replies.hasEnded) this.#finished?.();
    else this.#frameDeadline = clock.timer(config.connectTimeoutMs, () => this.close());
  }

  async #notifyClosed(reason: string | undefined): Promise<void> {
    try {
      await this.#session?.connectionClosed?.(reason);
    } catch (err) {
      this.#log.error({ err }, 'the protocol failed to handle a closed connection');
    }
  }

  #readsOn(instance: string): Semaphore {
    const reads = this.#reads.get(instance) ?? new Semaphore(MAX_CONCURRENT_READS);
    this.#reads.set(instance, reads);
    return reads;
  }

  #requireLogin(): Principal {
    if (this.#principal === undefined) throw new RobustError('NOT_AUTHORIZED', 'the client must log in first');
    if (this.#ending.signal.aborted) throw new RobustError('CLOSED', 'the connection is closing');
    return this.#principal;
  }

  #deliver(frame: Uint8Array): void {
    this.socket.write(frame);
    this.#services.sent.value++;
    const throttleMs = this.#meter?.take({ messagesOut: 1, bytesOut: frame.length }) ?? 0;
    if (throttleMs <= 0) return;
    this.#throttled = sleep({ clock: this.#ctx.clock, signal: this.#ending.signal }, throttleMs).then(() => {
      this.#throttled = undefined;
    });
  }

  #stop(): void {
    this.#ending.abort();
    this.#timer.cancel();
    this.#frames.close();
    for (const id of this.#subscriptions.keys()) this.unsubscribe(id);
  }

  #report(why: string): void {
    this.#log.ended({ clientId: this.#clientId, why }, 'closing a connection');
    try {
      const frame = this.#session?.errorFrame?.(why);
      if (frame !== undefined) this.socket.write(frame);
    } catch (err) {
      this.#log.error({ err }, 'the protocol failed to encode an error');
    }
  }
}
