/**
 * An AMQP 1.0 connection: its socket, the handshake from the protocol header to a virtual host, and its sessions.
 * Frames are processed one at a time.
 */

import type { Duplex } from 'node:stream';
import {
  ChunkBuffer,
  type ClientLog,
  ClientSocket,
  type Deadline,
  loginFrom,
  type Peer,
  TimeBudget,
} from '@robustmq/broker-common/internal/net';
import type { ConnectedClient, Principal, QuotaMeter, Timer } from '@robustmq/core';
import { Condition } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import { MAX_LOGIN_FRAME_BYTES } from '../limits.ts';
import type { ConnectionDetails } from '../model/connection-details.ts';
import type { HostSession } from '../model/port.ts';
import type { AmqpServices, ClientConnection } from '../services.ts';
import { ConditionError } from './condition.ts';
import { AMQP_FRAME, frameStart, HEADER_BYTES, readFrame, SASL_FRAME, takeFrame } from './frames.ts';
import { Handshake, type Mechanism, waitForRheaWrites } from './handshake.ts';
import type { Transport } from './link.ts';
import { loginOf } from './login.ts';
import { readOpen } from './open.ts';
import { PartialBytes } from './partial-bytes.ts';
import { Sessions } from './sessions.ts';
import { CODE, type Fields } from './values.ts';

const AMQP_HEADER = Buffer.from('AMQP\x00\x01\x00\x00', 'latin1');
const SASL_HEADER = Buffer.from('AMQP\x03\x01\x00\x00', 'latin1');
/** No message is delivered while this many bytes are waiting for the socket. */
const MAX_BACKLOG_BYTES = 1_048_576;
/** How long a client may take to disconnect after the broker has closed its side. */
const LINGER_MS = 1000;

/** What is expected next. */
type Phase = 'first header' | 'sasl-init' | 'sasl-response' | 'header' | 'open' | 'frames' | 'nothing';

export class Connection implements ClientConnection, Deadline {
  readonly #socket: ClientSocket;
  readonly #services: AmqpServices;
  readonly #log: ClientLog;
  readonly #peer: Peer;
  readonly #received = new ChunkBuffer();
  readonly #sessions: Sessions;
  readonly #budget: TimeBudget;
  readonly #connectedAt: number;
  #dueAt: number;
  /** When the client's token expires, in monotonic ms. */
  #loginEndsAt = Number.POSITIVE_INFINITY;
  #phase: Phase = 'first header';
  #handshake: Handshake | undefined;
  /** The principal returned by the login. */
  #principal: Principal | undefined;
  #clientId = '';
  #vhost = '';
  #user: string | undefined;
  #transport: Transport | undefined;
  #meter: QuotaMeter | undefined;
  /** Work that must finish before the next frame is read. */
  #waiting: Promise<void> | undefined;
  /** Set while a quota is exhausted. */
  #throttle: Timer | undefined;
  #isFull = false;
  #isHeld = false;
  #publishing = 0;
  readonly #publishesSettled = new Condition();
  #hostSessionClosed: Promise<void> | undefined;

  constructor(stream: Duplex, services: AmqpServices, log: ClientLog, peer: Peer) {
    this.#socket = new ClientSocket(stream);
    this.#services = services;
    this.#log = log;
    this.#peer = peer;
    this.#sessions = new Sessions(services.settings.maxChannels);
    this.#budget = new TimeBudget(services.clock);
    this.#connectedAt = services.clock.monotonic();
    this.#dueAt = this.#connectedAt + services.settings.connectTimeoutMs;
    services.sweep.add(this);
    stream.on('error', () => stream.destroy());
    stream.on('data', (chunk: Buffer) => this.#receive(chunk));
    // data that a client sent before disconnecting is still processed
    stream.allowHalfOpen = true;
    stream.on('end', () => this.#read());
    stream.on('drain', () => this.#resume());
    if (stream.destroyed) queueMicrotask(() => void this.#closed());
    else stream.once('close', () => void this.#closed());
    stream.resume();
  }

  get dueAt(): number {
    if (this.#phase !== 'frames' || this.#transport === undefined) return this.#dueAt;
    return Math.min(this.#dueAt, this.#loginEndsAt, this.#transport.partialBytes.dueAt);
  }

  describe(): ConnectedClient | undefined {
    if (this.#phase !== 'frames' || this.#principal === undefined) return undefined;
    return {
      protocol: 'amqp',
      clientId: this.#clientId,
      user: this.#principal.name,
      peer: `${this.#peer.host}:${this.#peer.port}`,
      transport: this.#peer.transport ?? 'tcp',
      connectedMs: Math.round(this.#services.clock.monotonic() - this.#connectedAt),
    };
  }

  inspect(): ConnectionDetails | undefined {
    if (this.#transport === undefined) return undefined;
    return {
      protocol: 'AMQP 1.0',
      vhost: this.#vhost,
      endpoint: this.#peer.endpoint,
      channels: this.#sessions.inspect(),
    };
  }

  checkRights(): void {
    if (this.#principal !== undefined && !this.#services.isValid(this.#principal))
      this.#fail(new AmqpError('ACCESS_REFUSED', 'the user was deleted, or the login is no longer valid'));
    this.#sessions.checkRights();
    try {
      this.#transport?.host.checkHost();
    } catch (error) {
      this.#fail(error);
    }
  }

  async hold(): Promise<void> {
    this.#isHeld = true;
    if (this.#publishing > 0 && this.#phase !== 'nothing') await this.#publishesSettled.wait();
  }

  kick(why: string): void {
    this.#fail(new AmqpError('CONNECTION_FORCED', why));
  }

  destroy(): Promise<void> {
    this.#socket.destroy();
    return this.#release();
  }

  expired(): void {
    const now = this.#services.clock.monotonic();
    if (this.#phase !== 'frames' || this.#transport === undefined) this.#socket.destroy();
    else if (this.#loginEndsAt <= now) this.#fail(new AmqpError('ACCESS_REFUSED', 'the token has expired'));
    else if (this.#transport.partialBytes.dueAt <= now)
      this.#fail(new ConditionError('amqp:resource-limit-exceeded', 'a large message did not arrive in time'));
    else {
      // a client is not idle while the broker is not reading from it
      if (this.#waiting !== undefined || this.#throttle !== undefined || this.#isHeld)
        this.#handshake?.resetIdleTimer();
      this.#dueAt = now + this.#services.settings.heartbeatMs / 4;
    }
  }

  #receive(chunk: Buffer): void {
    if (this.#phase === 'nothing') return;
    this.#services.traffic.bytes.received.value += chunk.length;
    if (this.#phase === 'frames') this.#handshake?.resetIdleTimer();
    this.#received.push(chunk);
    if (!this.#services.reading.run(() => this.#read(), chunk.length)) this.#socket.setPaused(true);
    this.#applyThrottle(this.#meter?.take({ bytesIn: chunk.length }));
  }

  #read(): void {
    const { settings } = this.#services;
    try {
      while (this.#phase !== 'nothing') {
        // stop answering a client that sends requests but does not read
        const isStuck = this.#socket.backlog > settings.maxMessageBytes + 2 * MAX_BACKLOG_BYTES && this.#awaitDrain();
        if (this.#waiting !== undefined || this.#throttle !== undefined || this.#isHeld || isStuck) {
          this.#socket.setPaused(true);
          return;
        }
        const wait = this.#transport?.partialBytes.reserve();
        if (wait !== undefined) {
          this.#waitFor(wait);
          continue;
        }
        const maxBytes = Math.min(settings.maxFrameBytes, this.#principal ? Infinity : MAX_LOGIN_FRAME_BYTES);
        const isHeader = this.#phase === 'first header' || this.#phase === 'header';
        const bytes = isHeader ? this.#received.take(HEADER_BYTES) : takeFrame(this.#received, maxBytes);
        if (bytes === undefined) {
          if (this.#socket.stream.readableEnded) this.#hangUp();
          break;
        }
        const work = isHeader ? this.#header(bytes) : this.#frame(bytes);
        this.#waitFor(work ?? this.#budget.turn());
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#socket.setPaused(false);
  }

  #waitFor(work: Promise<void> | undefined): void {
    this.#waiting = work
      ?.catch((error) => this.#fail(error))
      .then(() => {
        this.#waiting = undefined;
        this.#read();
      });
  }

  #header(header: Buffer): Promise<void> | undefined {
    if (this.#phase === 'first header') return this.#onFirstHeader(header);
    if (!header.equals(AMQP_HEADER)) return this.#refuseHeader(AMQP_HEADER);
    this.#phase = 'open';
    this.#handshake?.receive(header);
    return undefined;
  }

  async #onFirstHeader(header: Buffer): Promise<void> {
    const { settings, clusterId } = this.#services;
    const isSasl = header.equals(SASL_HEADER);
    const isAdmitted = header.equals(AMQP_HEADER) && (await this.#logIn('ANONYMOUS', undefined));
    if (this.#phase === 'nothing') return;
    if (!isSasl && !isAdmitted) return this.#refuseHeader(SASL_HEADER);
    const external: Mechanism[] = this.#peer.certificate === undefined ? [] : ['EXTERNAL'];
    this.#handshake = new Handshake({
      mechanisms: isSasl ? [...external, 'PLAIN', 'ANONYMOUS'] : [],
      containerId: clusterId,
      maxFrameBytes: settings.maxFrameBytes,
      maxChannel: settings.maxChannels - 1,
      idleTimeoutMs: settings.heartbeatMs,
      logIn: (mechanism, response) => this.#logIn(mechanism, response),
      write: (bytes) => this.#write(bytes),
      end: () => this.#hangUp(),
    });
    this.#phase = isSasl ? 'sasl-init' : 'open';
    this.#handshake.receive(header);
  }

  #refuseHeader(wanted: Buffer): undefined {
    this.#write(wanted);
    this.#hangUp();
  }

  async #logIn(mechanism: Mechanism, response: Buffer | undefined): Promise<boolean> {
    const login = loginOf(mechanism, response, loginFrom('amqp', this.#peer));
    try {
      this.#principal = login && (await this.#services.identify(login));
    } catch (error) {
      this.#log.warn({ err: error }, 'a login could not be checked');
      // clients reconnect after a lost connection, but not after a failed SASL outcome
      this.#hangUp();
      return false;
    }
    this.#user = login?.user;
    if (this.#principal === undefined) this.#log.info({ mechanism }, 'a login was refused');
    return this.#principal !== undefined;
  }

  #frame(bytes: Buffer): Promise<void> | undefined {
    const { type, channel, performative, payload } = readFrame(bytes);
    const phase = this.#phase;
    if (phase === 'sasl-init' || phase === 'sasl-response') {
      if (type === SASL_FRAME && performative?.code === CODE[phase]) return this.#sasl(bytes);
    } else if (type === AMQP_FRAME) {
      if (performative === undefined) return undefined;
      if (this.#transport !== undefined) {
        if (performative.code !== CODE.close)
          return this.#sessions.receive(this.#transport, channel, performative, payload);
        return this.#close(bytes);
      }
      if (performative.code === CODE.open) return this.#open(performative, bytes);
    }
    throw new ConditionError('amqp:illegal-state', `expected ${phase === 'frames' ? 'an AMQP frame' : phase}`);
  }

  async #sasl(frame: Buffer): Promise<void> {
    const step = await this.#handshake?.receiveSasl(frame);
    if (step === 'failed') this.#hangUp();
    if (this.#phase !== 'nothing') this.#phase = step === 'passed' ? 'header' : 'sasl-response';
  }

  async #open(open: Fields, frame: Buffer): Promise<void> {
    const { hosts, settings, clock } = this.#services;
    const { clientId, vhost, maxFrameBytes } = readOpen(open, settings.maxFrameBytes);
    if (this.#principal === undefined) throw new AmqpError('ACCESS_REFUSED', 'log in first');
    this.#log.clientId = clientId;
    this.#clientId = clientId;
    this.#vhost = vhost;
    const principal = { ...this.#principal, clientId };
    if (principal.until !== undefined) this.#loginEndsAt = clock.monotonic() + principal.until - clock.wall();
    const host = await hosts.open(vhost, principal, this.#user);
    if (this.#phase === 'nothing') return host.close();
    this.#transport = this.#createTransport(host, maxFrameBytes);
    this.#meter = this.#services.meter(principal, clientId);
    this.#phase = 'frames';
    this.#dueAt = settings.heartbeatMs > 0 ? clock.monotonic() : Number.POSITIVE_INFINITY;
    this.#handshake?.receive(frame);
    await waitForRheaWrites();
  }

  #createTransport(host: HostSession, maxFrameBytes: number): Transport {
    const { clock, settings, traffic } = this.#services;
    return {
      host,
      containerId: this.#clientId,
      clock,
      log: this.#log,
      maxFrameBytes,
      maxMessageBytes: settings.maxMessageBytes,
      maxLinks: settings.maxConsumers,
      links: 0,
      partialBytes: new PartialBytes(this.#services),
      write: (channel, performative, payload = []) => {
        const bytes = payload.reduce((sum, piece) => sum + piece.length, 0);
        this.#write(frameStart(channel, performative, bytes));
        for (const piece of payload) this.#write(piece);
      },
      canSend: () => {
        this.#isFull ||= this.#socket.backlog > MAX_BACKLOG_BYTES && this.#awaitDrain();
        return !this.#isFull && this.#throttle === undefined && this.#phase === 'frames';
      },
      publishing: () => {
        this.#publishing++;
        traffic.messages.received.value++;
        this.#applyThrottle(this.#meter?.take({ messagesIn: 1 }));
      },
      published: () => {
        if (--this.#publishing === 0) this.#publishesSettled.notifyAll();
      },
      delivered: (bytesOut) => {
        traffic.messages.sent.value++;
        this.#applyThrottle(this.#meter?.take({ messagesOut: 1, bytesOut }));
      },
    };
  }

  /**
   * Handles the client's `close`. By the time the client gets the reply, its deliveries are requeued and its exclusive
   * queues are deleted.
   */
  async #close(frame: Buffer): Promise<void> {
    await this.#closeHostSession();
    if (this.#phase === 'nothing') return;
    this.#handshake?.receive(frame);
    await waitForRheaWrites();
    this.#hangUp();
  }

  #write(bytes: Uint8Array): void {
    this.#services.traffic.bytes.sent.value += bytes.length;
    this.#socket.writer.write(bytes);
  }

  /**
   * Resumes in the next event loop iteration unless a `drain` event is due, because a socket that accepts everything at
   * once emits none. Always returns true, for use in conditions.
   */
  #awaitDrain(): true {
    setImmediate(() => this.#socket.stream.writableNeedDrain || this.#resume());
    return true;
  }

  #applyThrottle(waitMs = 0): void {
    if (waitMs <= 0 || this.#throttle !== undefined) return;
    this.#throttle = this.#services.clock.timer(waitMs, () => {
      this.#throttle = undefined;
      this.#resume();
    });
  }

  #resume(): void {
    this.#isFull = false;
    this.#sessions.pump();
    this.#read();
  }

  #fail(error: unknown): void {
    const phase = this.#phase;
    if (phase === 'nothing') return;
    if (error instanceof AmqpError) this.#log.info({ why: error.message }, 'a connection was closed');
    else this.#log.error({ err: error }, 'a connection failed');
    void this.#release();
    if (phase === 'open' || phase === 'frames') void this.#handshake?.close(error).then(() => this.#hangUp());
    else this.#hangUp();
  }

  #hangUp(): void {
    void this.#release();
    const { stream } = this.#socket;
    if (stream.writableEnded || stream.destroyed) return;
    this.#socket.end();
    this.#dueAt = this.#services.clock.monotonic() + LINGER_MS;
  }

  async #release(): Promise<void> {
    this.#phase = 'nothing';
    this.#throttle?.cancel();
    this.#transport?.partialBytes.close();
    this.#publishesSettled.notifyAll();
    await Promise.all([this.#closeHostSession(), this.#waiting]);
  }

  #closeHostSession(): Promise<void> {
    this.#hostSessionClosed ??= this.#sessions
      .close()
      .then(() => this.#transport?.host.close())
      .catch((error) => this.#log.warn({ err: error }, 'could not clean up after a connection'));
    return this.#hostSessionClosed;
  }

  async #closed(): Promise<void> {
    this.#services.sweep.delete(this);
    await Promise.all([this.#release(), this.#handshake?.dispose()]);
    this.#services.closed(this);
  }
}
