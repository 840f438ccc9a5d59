import type { Duplex } from 'node:stream';
import {
  ClientSocket,
  type Deadline,
  PacketReservation,
  type Peer,
  QuicConnection,
  TimeBudget,
} from '@robustmq/broker-common/internal/net';
import type { Principal, QuotaMeter } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { Framer } from './codec/framer.ts';
import type { Version } from './codec/packet/connect.ts';
import { decodePacket, type Incoming, type Outgoing, writePacket } from './codec/packet/packet.ts';
import { REASON } from './codec/reason-codes.ts';
import { handle } from './handlers/handle.ts';
import { QuicSocket } from './quic/quic-socket.ts';
import type { MqttServices } from './services.ts';
import type { Session } from './session/session.ts';

/** Deliveries stop while more than this waits for the socket. */
const SOFT_BACKLOG_BYTES = 262_144;
/**
 * Reading stops while more than this many bytes of replies wait for the socket. Deliveries do not count, because a
 * client on a slow link must still be read.
 */
const HARD_BACKLOG_BYTES = 1_048_576;
/** How long a peer may take to disconnect after we have closed our side. */
const LINGER_MS = 2000;
/** How long the remaining packets of a disconnected peer may wait for storage. */
const LAST_PACKETS_TIMEOUT_MS = 30_000;
/** Limits on the packets that are processed while an earlier message waits for its schema check. */
const MAX_PIPELINED_PACKETS = 256;
const MAX_PIPELINED_BYTES = 65_536;
const PUBACK_FIRST_BYTE = 0x40;

export interface TransportOwner {
  readonly session: Session;
  readonly hasEnded: boolean;
  kickInvalidLogin(): void;
  socketClosed(): void;
}

/** The I/O layer around one session: packet decoding and encoding, backpressure, quotas and deadlines. */
export class Transport implements Deadline {
  readonly #owner: TransportOwner;
  readonly #session: Session;
  readonly #services: MqttServices;
  readonly #peer: Peer;
  readonly #socket: ClientSocket;
  /** The same object as `#socket`, for a client that has several streams. */
  readonly #quic: QuicSocket | undefined;
  readonly #framer: Framer;
  readonly #reservation: PacketReservation;
  #budget: TimeBudget | undefined;
  #meter: QuotaMeter | undefined;
  #idleDeadline: number;
  /** The monotonic time at which the client's login token expires. */
  #validUntil = Number.POSITIVE_INFINITY;
  /** The number of waits for storage, memory or a quota. Later packets are not processed until all have ended. */
  #waits = 0;
  /** Set while messages wait for their schema check. `last` resolves when all are queued for storage or refused. */
  #pipeline: { last: Promise<void>; packets: number; bytes: number } | undefined;
  #isStopped = false;
  /** Received data is waiting for the next event loop iteration. */
  #isYielding = false;
  /**
   * Bytes of packets other than PUBLISH that were written since the socket's backlog was last within
   * `SOFT_BACKLOG_BYTES`.
   */
  #replyBytes = 0;
  /** Set while the peer has disconnected but its last packets are still being processed. */
  #hangUp: { readonly finish: () => void; readonly dueAt: number } | undefined;

  constructor(stream: Duplex, services: MqttServices, peer: Peer, owner: TransportOwner) {
    const { settings, clock } = services;
    this.#owner = owner;
    this.#session = owner.session;
    this.#services = services;
    this.#peer = peer;
    if (stream instanceof QuicConnection) {
      this.#quic = new QuicSocket(stream, settings.maxPacketBytes);
      // it delivers only whole packets, and a large one may take longer than the keep alive
      stream.on('progress', () => this.#restartKeepAlive());
    }
    this.#socket = this.#quic ?? new ClientSocket(stream);
    this.#framer = new Framer(settings.maxPacketBytes);
    this.#reservation = new PacketReservation(services.memory, clock);
    this.#idleDeadline = clock.monotonic() + settings.connectTimeoutMs;
    services.sweep.add(this);
    stream.on('data', (chunk: Buffer) => this.#onData(chunk));
    stream.on('drain', () => this.#onDrain());
    stream.on('end', () =>
      services.leaving.run(() => this.#afterLastPacket(() => this.#session.lost('the client hung up'))),
    );
    // 'close' follows
    stream.on('error', (error) => {
      // over QUIC, the error names the limit that was exceeded
      if (this.#quic !== undefined) this.#session.lost(error.message, REASON.quotaExceeded);
    });
    stream.on('close', () => services.leaving.run(() => this.#afterLastPacket(() => this.#onClose())));
  }

  /**
   * The monotonic time at which the connection is closed if the client stays idle or a partly received packet stalls.
   */
  get dueAt(): number {
    return Math.min(this.#hangUp?.dueAt ?? this.#idleDeadline, this.#reservation.dueAt, this.#validUntil);
  }

  /** Bytes not yet handed to the kernel. */
  get backlog(): number {
    return this.#socket.backlog;
  }

  /** The last promise given to {@link pipeline}, while it is pending. */
  get pipelined(): Promise<void> | undefined {
    return this.#pipeline?.last;
  }

  get #blocked(): boolean {
    return this.#waits > 0;
  }

  /** Called by the deadline sweep. */
  expired(): void {
    if (this.#owner.hasEnded) this.#socket.destroy();
    else if (this.#hangUp !== undefined) this.#finishHangUp();
    else if (this.#validUntil <= this.#services.clock.monotonic()) this.#owner.kickInvalidLogin();
    else if (this.#reservation.dueAt <= this.#services.clock.monotonic())
      this.#session.kick(REASON.implementationSpecific, 'a large packet did not arrive in time');
    else if (this.#blocked || this.#isStopped || this.#isYielding)
      this.connected(); // the client may have sent data while we were not reading
    else if (this.#session.connected)
      this.#session.kick(REASON.keepAliveTimeout, 'nothing received for 1.5 keep alive intervals');
    else this.#session.lost('no CONNECT in time');
  }

  send(packet: Outgoing, version: Version | undefined): void {
    const { packets, messages, bytes } = this.#services.traffic;
    const bytesOut = writePacket(this.#quic?.routes.writerFor(packet) ?? this.#socket.writer, packet, version ?? 4);
    bytes.sent.value += bytesOut;
    packets.sent.value++;
    if (packet.type === 'publish') {
      messages.sent.value++;
      const waitMs = this.#meter?.take({ bytesOut, messagesOut: 1 }) ?? 0;
      if (waitMs > 0) {
        this.#session.writable(false);
        this.#services.clock.timer(waitMs, () => this.#onDrain());
      }
    }
    // Paho C reads only the first packet of a WebSocket message
    if (this.#peer.isWebSocket) this.#socket.writer.flushAsOne();
    if (this.#socket.backlog <= SOFT_BACKLOG_BYTES) this.#replyBytes = 0;
    else {
      this.#session.writable(false);
      if (packet.type !== 'publish') this.#replyBytes += bytesOut;
    }
  }

  /** Applies the token expiry and the quotas of a login. */
  loggedIn(principal: Principal, clientId: string): void {
    const { clock } = this.#services;
    if (principal.until !== undefined) this.#validUntil = clock.monotonic() + principal.until - clock.wall();
    this.#meter = this.#services.meter(principal, clientId);
  }

  /** Accepts all packet types and restarts the keep alive timeout, if the session is connected. */
  connected(): void {
    if (!this.#session.connected) return;
    this.#framer.onlyConnect = false;
    this.#restartKeepAlive();
    this.#quic?.connected();
  }

  failed(error: unknown): void {
    try {
      this.#session.failed(error);
    } catch (bug) {
      this.#services.logger.error({ err: bug }, 'closing an MQTT connection because of an internal broker error');
      this.#session.kick(REASON.unspecifiedError, 'an error in the broker');
    }
  }

  /** Processes no further packets until the promise settles. */
  block(until: Promise<void>): void {
    this.#waits++;
    until.then(
      () => this.#unblock(),
      (error: unknown) => {
        this.failed(error);
        this.#unblock();
      },
    );
  }

  /** Like {@link block}, but a limited number of PUBLISH and PUBACK packets are processed meanwhile. */
  pipeline(until: Promise<void>): void {
    this.#pipeline ??= { last: until, packets: 0, bytes: 0 };
    this.#pipeline.last = until;
    until.then(
      () => {
        if (this.#pipeline?.last !== until) return;
        this.#pipeline = undefined;
        if (!this.#hasPendingPackets) this.#finishHangUp();
      },
      (error: unknown) => this.failed(error),
    );
  }

  /** Stops processing packets permanently. */
  hold(): void {
    this.#isStopped = true;
    this.#setFlow();
  }

  /** Closes our side after the session has ended. */
  end(): void {
    this.#reservation.close();
    this.#socket.end();
    this.#idleDeadline = this.#services.clock.monotonic() + LINGER_MS;
    this.#validUntil = Number.POSITIVE_INFINITY;
    this.#finishHangUp();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #onData(chunk: Buffer): void {
    if (this.#owner.hasEnded) return;
    this.#services.traffic.bytes.received.value += chunk.length;
    this.#restartKeepAlive();
    this.#framer.push(chunk);
    const { reading, readingAcks } = this.#services;
    // a guess, which affects only the order in which clients are served
    const hasAcks = chunk[0] === PUBACK_FIRST_BYTE || this.#session.queuedBytes > 0;
    if ((hasAcks ? readingAcks : reading).run(this.#resume, chunk.length)) return;
    this.#isYielding = true;
    this.#setFlow();
  }

  #restartKeepAlive(): void {
    if (this.#session.connected) this.#idleDeadline = this.#services.clock.monotonic() + this.#session.idleTimeoutMs;
  }

  readonly #resume = (): void => {
    this.#isYielding = false;
    if (!this.#owner.hasEnded) this.#read();
  };

  /** Processes packets until the input is used up or one has to wait. */
  #read(): void {
    const session = this.#session;
    const { packets, messages } = this.#services.traffic;
    try {
      while (!this.#blocked && !this.#isStopped && !session.closed) {
        const body = this.#framer.next();
        if (body === undefined) {
          this.#reserveMemory();
          break;
        }
        this.#reservation.leave();
        const packet = decodePacket(this.#framer.firstByte, body, session.version);
        packets.received.value++;
        if (packet.type === 'publish') messages.received.value++;
        if (packet.type === 'publish' || packet.type === 'puback') this.#handle(packet, body.length);
        else this.#afterPipeline(() => this.#handle(packet, body.length));
      }
    } catch (error) {
      this.#afterPipeline(() => this.failed(error));
    }
    if (this.#hangUp !== undefined && !this.#hasPendingPackets) this.#finishHangUp();
    this.#setFlow();
  }

  #handle(packet: Incoming, bytesIn: number): void {
    this.#quic?.routes.received(packet);
    handle(this.#session, packet);
    if (packet.type === 'publish') this.#throttle(this.#meter?.take({ bytesIn, messagesIn: 1 }) ?? 0);
    const pipeline = this.#pipeline;
    if (pipeline === undefined) return;
    pipeline.bytes += bytesIn;
    if (++pipeline.packets >= MAX_PIPELINED_PACKETS || pipeline.bytes >= MAX_PIPELINED_BYTES) this.block(pipeline.last);
  }

  #afterPipeline(work: () => void): void {
    if (this.#pipeline === undefined) work();
    else this.block(this.#pipeline.last.then(() => (this.#owner.hasEnded ? undefined : work())));
  }

  /** Delays the next packets of a client that is over its quota. */
  #throttle(waitMs: number): void {
    if (waitMs > 0) this.block(sleep({ clock: this.#services.clock }, waitMs));
  }

  /** Reserves memory for the partly received packet. */
  #reserveMemory(): void {
    const waiting = this.#framer.expected > 0 ? this.#reservation.enter(this.#framer.expected) : undefined;
    if (waiting !== undefined) this.block(waiting);
  }

  #unblock(): void {
    this.#waits--;
    if (this.#owner.hasEnded) return;
    // The wait may have ended within the same event loop iteration, so yield if the time budget is used up.
    this.#budget ??= new TimeBudget(this.#services.clock);
    const turn = this.#framer.hasUnread ? this.#budget.betweenRequests() : undefined;
    if (turn === undefined) this.#read();
    else this.block(turn);
  }

  #onDrain(): void {
    if (this.#owner.hasEnded) return;
    this.#session.writable(true);
    this.#setFlow();
  }

  /** Reads the socket only while its packets can be processed. */
  #setFlow(): void {
    if (this.#owner.hasEnded) return;
    const hasReplyBacklog = Math.min(this.#replyBytes, this.#socket.backlog) > HARD_BACKLOG_BYTES;
    const pause = this.#blocked || this.#isStopped || this.#isYielding || hasReplyBacklog;
    // Restart the keep alive timeout on resume, because time spent paused must not count as client inactivity.
    if (this.#socket.setPaused(pause) && !pause) this.connected();
  }

  /**
   * Node reports the end of a socket even while it is paused. Packets received before that are processed first:
   * messages, and a DISCONNECT that cancels the will.
   */
  #afterLastPacket(finish: () => void): void {
    this.#hangUp = { finish, dueAt: this.#services.clock.monotonic() + LAST_PACKETS_TIMEOUT_MS };
    if (this.#hasPendingPackets) this.#session.writable(false);
    else this.#finishHangUp();
  }

  /**
   * Whether received packets are still waiting to be processed. A lone CONNECT or a partial packet does not count,
   * because it is not worth waiting for.
   */
  get #hasPendingPackets(): boolean {
    if (this.#owner.hasEnded) return false;
    if (this.#pipeline !== undefined) return true;
    if (!(this.#blocked || this.#isYielding)) return false;
    return this.#framer.hasUnread || (this.#session.connected && this.#framer.expected === 0);
  }

  #finishHangUp(): void {
    const hangUp = this.#hangUp;
    this.#hangUp = undefined;
    hangUp?.finish();
  }

  #onClose(): void {
    this.#session.lost('the connection broke');
    this.#services.sweep.delete(this);
    this.#owner.socketClosed();
  }
}
