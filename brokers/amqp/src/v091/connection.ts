/** The I/O layer around one AMQP 0-9-1 session: the socket, read flow control, heartbeats and quotas. */
import type { Duplex } from 'node:stream';
import {
  type ClientLog,
  ClientSocket,
  type Deadline,
  PacketReservation,
  type Peer,
} from '@robustmq/broker-common/internal/net';
import type { ConnectedClient, QuotaMeter } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import type { ConnectionDetails } from '../model/connection-details.ts';
import type { Message } from '../model/message.ts';
import type { AmqpServices, ClientConnection } from '../services.ts';
import { HEARTBEAT, writeFrames } from './codec/frame-writer.ts';
import { Framer } from './codec/framer.ts';
import type { Method } from './codec/method.ts';
import { Session } from './session.ts';
import type { Transport } from './transport.ts';

/** Deliveries pause while more than this many bytes are waiting to be written to the socket. */
const SOFT_BACKLOG_BYTES = 262_144;
/**
 * Reading stops while more than this many bytes of replies, excluding deliveries, are queued for a peer that does not
 * read.
 */
const MAX_UNREAD_REPLY_BYTES = 4_194_304;
/** How long a peer may take to answer our `connection.close`, and to disconnect after the closing handshake. */
const LINGER_MS = 3000;
/** How long the remaining frames of a disconnected peer may wait for storage. */
const FINAL_FRAMES_TIMEOUT_MS = 30_000;
/** Publishers are sent `connection.blocked` after being held back for this long. */
const BLOCKED_AFTER_MS = 1000;
const HEADER_BYTES = 8;
const LISTED_QUEUES = 10;
const NEVER = Number.POSITIVE_INFINITY;

export class Connection implements ClientConnection, Transport, Deadline {
  readonly peer: Peer;
  readonly log: ClientLog;
  readonly session: Session;
  isWritable = true;
  readonly #services: AmqpServices;
  readonly #socket: ClientSocket;
  readonly #framer: Framer;
  readonly #reservation: PacketReservation;
  readonly #connectedAt: number;
  /** The assembler's change count when memory was last reserved. */
  #reservedAtChange = 0;
  #meter: QuotaMeter | undefined;
  /** The state of the session that deadlines were last set for. */
  #state: Session['state'] = 'start-ok';
  #endsAt: number;
  #lastReceivedAt: number;
  #nextHeartbeatAt = NEVER;
  #unreadReplyBytes = 0;
  #drainCheck: NodeJS.Immediate | undefined;
  /** The number of waits that currently pause reading: for memory, for a quota, or for a share of the event loop. */
  #waits = 0;
  #isOverQuota = false;
  #isHeld = false;
  #isReading = false;
  #hasHungUp = false;
  #isDestroyed = false;

  /** `stream` must be paused, with its protocol header unread. */
  constructor(stream: Duplex, services: AmqpServices, log: ClientLog, peer: Peer) {
    const { settings, clock } = services;
    this.peer = peer;
    this.log = log;
    this.#services = services;
    this.#socket = new ClientSocket(stream);
    this.#framer = new Framer(settings.maxFrameBytes);
    this.#reservation = new PacketReservation(services.memory, clock);
    this.#connectedAt = clock.monotonic();
    this.#lastReceivedAt = this.#connectedAt;
    this.#endsAt = this.#connectedAt + settings.connectTimeoutMs;
    this.session = new Session(services, this);
    services.sweep.add(this);
    stream.read(HEADER_BYTES);
    stream.on('data', (chunk: Buffer) => this.#onData(chunk));
    stream.on('drain', () => this.#onDrain());
    stream.on('end', () => this.#onHangUp());
    stream.on('close', () => this.#onHangUp());
    this.session.begin();
    this.#setFlow();
  }

  get dueAt(): number {
    return Math.min(
      this.#endsAt,
      this.#nextHeartbeatAt,
      this.#reservation.dueAt,
      this.session.channels?.overdueAt ?? NEVER,
    );
  }

  /** Called by the deadline sweep. */
  expired(): void {
    const { session } = this;
    const now = this.#services.clock.monotonic();
    if (this.#reservation.dueAt <= now)
      session.fail(new AmqpError('RESOURCE_ERROR', 'a large message did not arrive in time'));
    else if (session.channels !== undefined && session.channels.overdueAt <= now) session.channels.closeOverdue(now);
    else if (this.#endsAt > now) this.#heartbeat(now);
    else if (session.state === 'running' && !this.#hasHungUp) this.kick('its token has expired');
    else this.#drop(session.hasEnded || this.#hasHungUp ? undefined : 'it did not open a virtual host in time');
  }

  describe(): ConnectedClient | undefined {
    const { client, channels, hasEnded } = this.session;
    if (client === undefined || hasEnded) return undefined;
    const queues = channels?.all().flatMap(({ consumers }) => [...consumers.values()].map(({ queue }) => queue)) ?? [];
    return {
      protocol: 'amqp',
      clientId: client.id,
      user: client.principal.name,
      peer: this.#address,
      transport: this.peer.transport ?? 'tcp',
      connectedMs: Math.round(this.#services.clock.monotonic() - this.#connectedAt),
      subscriptions: { count: queues.length, filters: queues.slice(0, LISTED_QUEUES) },
    };
  }

  inspect(): ConnectionDetails | undefined {
    const { client, channels, vhost, tuning } = this.session;
    if (client === undefined || channels === undefined || vhost === undefined) return undefined;
    return {
      protocol: 'AMQP 0-9-1',
      vhost,
      endpoint: this.peer.endpoint,
      properties: client.properties,
      heartbeatSeconds: tuning.heartbeat,
      isBlocked: channels.backpressure !== undefined,
      channels: channels.all().map((channel) => ({
        number: channel.id,
        consumers: [...channel.consumers.values()],
        settings: {
          isConfirmMode: channel.publishes.isConfirmMode,
          isTransactional: channel.transaction !== undefined,
          prefetch: channel.consumerPrefetch,
          globalPrefetch: channel.prefetch,
          unacknowledged: channel.unacked.size,
        },
      })),
    };
  }

  checkRights(): void {
    const { client } = this.session;
    if (client === undefined || this.#services.isValid(client.principal)) this.session.checkRights();
    else this.kick('its user was deleted, or its login is no longer valid');
  }

  async hold(): Promise<void> {
    this.#isHeld = true;
    this.#setFlow();
    await this.session.channels?.finished();
  }

  kick(why: string): void {
    this.session.fail(new AmqpError('CONNECTION_FORCED', why));
    this.#socket.writer.flush();
  }

  async destroy(): Promise<void> {
    this.#isDestroyed = true;
    this.isWritable = false;
    this.#services.sweep.delete(this);
    this.#reservation.close();
    this.#socket.destroy();
    await this.session.end();
    this.#services.closed(this);
  }

  send(channel: number, method: Method, content?: Message): void {
    if (this.#hasHungUp || this.#isDestroyed) return;
    const { traffic, clock } = this.#services;
    const bytesOut = writeFrames(this.#socket.writer, this.session.tuning.frameMax, channel, method, content);
    traffic.bytes.sent.value += bytesOut;
    if (this.#socket.backlog > SOFT_BACKLOG_BYTES) {
      // the kernel may accept everything at once, in which case no 'drain' event need follow
      this.#drainCheck ??= setImmediate(() => {
        this.#drainCheck = undefined;
        this.#onDrain();
      });
      this.isWritable = false;
      if (method.name !== 'basic.deliver') this.#unreadReplyBytes += bytesOut;
    }
    if (content === undefined) return;
    traffic.messages.sent.value++;
    const waitMs = this.#meter?.take({ bytesOut, messagesOut: 1 }) ?? 0;
    if (waitMs <= 0) return;
    if (method.name === 'basic.get-ok') this.#waitFor(sleep({ clock }, waitMs));
    if (this.#isOverQuota) return;
    this.#isOverQuota = true;
    this.isWritable = false;
    clock.timer(waitMs, () => {
      this.#isOverQuota = false;
      this.#onDrain();
    });
  }

  received(bytesIn: number): void {
    const { traffic, clock } = this.#services;
    traffic.messages.received.value++;
    const waitMs = this.#meter?.take({ bytesIn, messagesIn: 1 }) ?? 0;
    if (waitMs > 0) this.#waitFor(sleep({ clock }, waitMs));
  }

  onPublishingBlocked(until: Promise<void>): void {
    const { session } = this;
    if (!session.client?.capabilities.has('connection.blocked')) return;
    const timer = this.#services.clock.timer(BLOCKED_AFTER_MS, () => {
      if (session.hasEnded) return;
      this.send(0, { name: 'connection.blocked', reason: 'storage is not accepting messages for now' });
      void until.then(() => session.hasEnded || this.send(0, { name: 'connection.unblocked' }));
    });
    void until.then(() => timer.cancel());
  }

  /** Processes frames until the input is used up or has to wait. */
  progressed(): void {
    if (this.#isReading || this.#isDestroyed) return;
    const { session } = this;
    const framer = this.#framer;
    let isDrained = false;
    this.#isReading = true;
    try {
      while (this.#acceptsFrames && !isDrained) {
        framer.maxFrameBytes = session.maxFrameBytes;
        const payload = framer.next();
        if (payload === undefined) isDrained = true;
        else {
          session.frame(framer.type, framer.channel, payload);
          const turn = session.hasEnded ? undefined : session.budget.turn();
          if (turn !== undefined) this.#waitFor(turn);
        }
      }
    } catch (error) {
      session.fail(error);
      void session.end(); // frame boundaries are lost, so the client's close-ok could not be read
    }
    this.#isReading = false;
    this.#reserveMemory();
    this.#syncWithSessionState();
    this.#setFlow();
    if (this.#hasHungUp && (isDrained || session.state !== 'running')) void this.#finishAndClose();
  }

  get #address(): string {
    return `${this.peer.host}:${this.peer.port}`;
  }

  get #acceptsFrames(): boolean {
    const { session } = this;
    if (!session.acceptsFrames) return false;
    return session.hasEnded || (this.#waits === 0 && !this.#isHeld && this.#unreadReplyBytes <= MAX_UNREAD_REPLY_BYTES);
  }

  #onData(chunk: Buffer): void {
    if (this.session.state === 'closed') return;
    const { clock, traffic, reading } = this.#services;
    traffic.bytes.received.value += chunk.length;
    this.#lastReceivedAt = clock.monotonic();
    this.#framer.push(chunk);
    this.#waits++;
    if (!reading.run(this.#resume, chunk.length)) this.#setFlow();
  }

  readonly #resume = (): void => {
    this.#waits--;
    this.progressed();
  };

  #waitFor(until: Promise<void>): void {
    this.#waits++;
    void until.then(this.#resume);
  }

  /**
   * Reserves memory for all partly received messages at once, so that no connection holds some memory while it waits
   * for more.
   */
  #reserveMemory(): void {
    const { arrivingBytes, changes } = this.session.assembler;
    if (changes === this.#reservedAtChange) return;
    this.#reservation.leave();
    if (this.#waits > 0 || this.session.hasEnded) return;
    this.#reservedAtChange = changes;
    const waiting = this.#reservation.enter(arrivingBytes);
    if (waiting === undefined) return;
    this.onPublishingBlocked(waiting);
    this.#waitFor(waiting);
  }

  #syncWithSessionState(): void {
    const { state, client, tuning } = this.session;
    const { clock } = this.#services;
    if (state === 'running' && !this.#hasHungUp) {
      const until = client?.principal.until;
      this.#endsAt = until === undefined ? NEVER : clock.monotonic() + until - clock.wall();
    }
    if (state === this.#state) return;
    this.#state = state;
    if (state === 'running' && client !== undefined) {
      this.log.clientId = client.id === this.#address ? null : client.id;
      this.#meter = this.#services.meter(client.principal, client.id);
      if (tuning.heartbeat > 0) this.#nextHeartbeatAt = clock.monotonic() + tuning.heartbeat * 500;
    }
    if (!this.session.hasEnded) return;
    this.#endsAt = clock.monotonic() + LINGER_MS;
    this.#nextHeartbeatAt = NEVER;
    this.#reservation.close();
    if (state !== 'closed') return;
    // amqp091-go treats an end of stream right after close-ok as a lost connection
    if (this.session.awaitsHangUp) this.#socket.writer.flush();
    else this.#socket.end();
  }

  /** Runs twice per heartbeat timeout. A peer that is silent for two timeouts is disconnected. */
  #heartbeat(now: number): void {
    const timeoutMs = this.session.tuning.heartbeat * 1000;
    // the peer may have sent data while we were not reading
    if (this.#socket.isPaused && this.#unreadReplyBytes <= MAX_UNREAD_REPLY_BYTES) this.#lastReceivedAt = now;
    this.#nextHeartbeatAt = now + timeoutMs / 2;
    if (now - this.#lastReceivedAt > 2 * timeoutMs) this.#drop('nothing received for two heartbeat timeouts');
    else if (this.#socket.backlog === 0) this.#socket.writer.write(HEARTBEAT);
  }

  #onDrain(): void {
    if (this.#hasHungUp || this.#isDestroyed || this.#socket.backlog > SOFT_BACKLOG_BYTES) return;
    this.#unreadReplyBytes = 0;
    this.progressed();
    if (this.isWritable || this.#isOverQuota) return;
    this.isWritable = true;
    this.session.channels?.pump();
  }

  /**
   * Reads the socket only while its frames can be processed. After the close it reads and discards, so that the peer
   * gets our last frames instead of a reset.
   */
  #setFlow(): void {
    this.#socket.setPaused(this.session.state !== 'closed' && !this.#acceptsFrames);
  }

  /**
   * Called when the client has disconnected. Messages and acknowledgements received before that are still processed.
   */
  #onHangUp(): void {
    if (this.#hasHungUp) return;
    this.#hasHungUp = true;
    this.isWritable = false;
    this.#nextHeartbeatAt = NEVER;
    this.#endsAt = this.#services.clock.monotonic() + FINAL_FRAMES_TIMEOUT_MS;
    this.progressed();
  }

  async #finishAndClose(): Promise<void> {
    if (!this.session.hasEnded) await this.session.channels?.finished();
    if (!this.#isDestroyed) this.#drop(this.session.state === 'running' ? 'the client hung up' : undefined);
  }

  #drop(why: string | undefined): void {
    if (why !== undefined) this.log.info({ peer: this.#address, why }, 'an AMQP connection has ended');
    void this.destroy();
  }
}
