import { setMaxListeners } from 'node:events';
import { isIPv4 } from 'node:net';
import type { Duplex } from 'node:stream';
import {
  type ClientLog,
  ClientSocket,
  type Deadline,
  type DeadlineSweep,
  PacketReservation,
  type Peer,
  type TickBudget,
  TimeBudget,
} from '@robustmq/broker-common/internal/net';
import type { ConnectedClient } from '@robustmq/core';
import { RocketError } from '../errors.ts';
import type { Services } from '../frontend.ts';
import type { Caller, Credentials, Model } from '../model/port.ts';
import { PullTurns } from '../pull-turns.ts';
import type { AllClients } from './all-clients.ts';
import { RemotingRefusal, Request, Status, statusOf } from './codes.ts';
import { Commits } from './commits.ts';
import { credentialsIn } from './credentials.ts';
import { type Command, encodeHead, type Fields, FrameError, FrameReader, ONE_WAY, RESPONSE } from './frame.ts';
import { addressOf } from './names.ts';
import { Registrations, SESSION_TIMEOUT_MS } from './registrations.ts';
import type { Client, Handlers, Response } from './request.ts';
import { StoreHost } from './stored.ts';
import { errorWouldSkipMessages } from './unanswered-errors.ts';

/** Above these limits, reading pauses until requests complete or the client reads its responses. */
const MAX_REQUESTS = 4096;
const MAX_REQUEST_BYTES = 8_388_608;
const MAX_BACKLOG_BYTES = 8_388_608;
/** Long polls are counted separately, because they may be waiting for requests queued behind them. */
const MAX_PULLS = 16_384;
const MAX_PULL_REQUEST_BYTES = 32_768;
/** As in RocketMQ, frames may exceed the message limit, so that a slightly oversized message gets an error response. */
const FRAME_BYTES = 16_777_216;
/** The body of a larger frame is read only after a login. */
const MAX_FRAME_BYTES_BEFORE_LOGIN = 65_536;

export interface SharedServices extends Services {
  readonly handlers: Handlers;
  readonly cluster: AllClients;
  readonly sweep: DeadlineSweep;
  readonly reading: TickBudget;
  closed(connection: Connection): void;
}

interface Login extends Credentials {
  readonly clientId: string | undefined;
  readonly caller: Caller;
}

/** One client connection. Requests are started in order and answered as they finish. */
export class Connection implements Client, Deadline {
  readonly ctx: Services['ctx'];
  readonly model: Model;
  readonly cluster: AllClients;
  readonly peer: Peer;
  readonly storeHost: StoreHost;
  readonly registrations: Registrations = new Registrations(this);
  readonly commits: Commits;
  readonly turns: PullTurns;
  readonly signal: AbortSignal;
  readonly #socket: ClientSocket;
  readonly #shared: SharedServices;
  readonly #log: ClientLog;
  readonly #reader = new FrameReader();
  readonly #reservation: PacketReservation;
  readonly #budget: TimeBudget;
  readonly #polls = new AbortController();
  readonly #maxFrameBytes: number;
  readonly #openedAt: number;
  #activeAt: number;
  #login: Login | undefined;
  #user: string | undefined;
  /** Set once the header of the incoming frame has passed authentication, so that its large body may be read. */
  #mayReadBody = false;
  #isBinary = false;
  #nextOpaque = 0;
  #requests = 0;
  #requestBytes = 0;
  #pulls = 0;
  /** The number of pending waits for a login, for memory, or for an event loop turn. */
  #waits = 0;
  /**
   * `ended`: no more data arrives, but received requests are still processed. `stopped`: only started requests are
   * finished.
   */
  #state: 'open' | 'ended' | 'stopped' | 'closed' = 'open';
  readonly #closed: Promise<void>;
  #resolveClosed = (): void => {};

  constructor(stream: Duplex, peer: Peer, log: ClientLog, shared: SharedServices) {
    const { ctx, model } = shared;
    this.ctx = ctx;
    this.model = model;
    this.cluster = shared.cluster;
    this.peer = peer;
    const { host, port } = peer.endpoint;
    this.storeHost = new StoreHost(isIPv4(host) ? host : (peer.localHost ?? host), port);
    this.commits = new Commits(model, ctx.clock);
    this.signal = this.#polls.signal;
    this.signal.addEventListener('abort', () => this.turns.stop());
    setMaxListeners(0, this.signal);
    this.#socket = new ClientSocket(stream);
    this.turns = new PullTurns(shared.responses, ctx.clock, () => this.#socket.backlog);
    this.#shared = shared;
    this.#log = log;
    this.#reservation = new PacketReservation(ctx.memory, ctx.clock);
    this.#budget = new TimeBudget(ctx.clock);
    this.#maxFrameBytes = Math.max(FRAME_BYTES, ctx.config.maxMessageBytes + 1_048_576);
    this.#openedAt = this.#activeAt = ctx.clock.monotonic();
    this.#closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
    shared.sweep.add(this);
    stream.on('data', (chunk: Buffer) => this.#received(chunk));
    stream.on('drain', () => {
      this.turns.update();
      this.#processRequests();
    });
    stream.on('error', (error) => log.debug({ err: error }, 'a RocketMQ connection has failed'));
    stream.on('end', () => this.#ended());
    stream.on('close', () => this.#ended());
  }

  get isBehind(): boolean {
    return !this.#socket.stream.destroyed && this.#socket.backlog > MAX_BACKLOG_BYTES;
  }

  get dueAt(): number {
    return Math.min(this.#reservation.dueAt, this.#activeAt + SESSION_TIMEOUT_MS, this.registrations.dueAt);
  }

  expired(): void {
    const now = this.ctx.clock.monotonic();
    if (Math.min(this.#reservation.dueAt, this.#activeAt + SESSION_TIMEOUT_MS) <= now) this.destroy();
    else this.registrations.expire(now);
  }

  hold(): () => void {
    this.#waits++;
    return this.#resume;
  }

  sendOneWay(code: number, fields: Fields, body?: Uint8Array): void {
    if (this.isBehind) return;
    const opaque = this.#nextOpaque++ | 0;
    this.#write(encodeHead({ code, opaque, flag: ONE_WAY, isBinary: this.#isBinary, fields }, body?.length ?? 0), body);
  }

  /** Returns `undefined` until a request has been authenticated. */
  describe(): ConnectedClient | undefined {
    if (this.#user === undefined) return undefined;
    const { info, topics } = this.registrations;
    const peer = addressOf(this.peer);
    return {
      protocol: 'rocketmq',
      clientId: info?.clientId ?? peer,
      user: this.#user,
      peer,
      transport: this.peer.transport ?? 'tcp',
      connectedMs: this.ctx.clock.monotonic() - this.#openedAt,
      ...(topics.length > 0 && { subscriptions: { count: topics.length, filters: topics.slice(0, 10) } }),
    };
  }

  ignored(name: string, setting: string, why: string): void {
    this.#log.warn({ name, setting, why }, `the RocketMQ setting ${setting} of ${name} is not applied`);
  }

  /** Revalidates the login after users or rules have changed. */
  checkLogin(): void {
    if (this.#login !== undefined && !this.#isValid(this.#login)) this.destroy();
    this.#login = undefined;
  }

  /** Starts no more requests. Resolves when the started ones are answered. */
  stop(): Promise<void> {
    if (this.#state !== 'closed') this.#state = 'stopped';
    this.#polls.abort();
    this.#processRequests();
    return this.#closed;
  }

  destroy(): void {
    this.#socket.destroy();
    void this.stop();
  }

  #received(chunk: Buffer): void {
    if (this.#state !== 'open') return;
    this.#activeAt = this.ctx.clock.monotonic();
    this.#reader.push(chunk);
    this.#waits++;
    if (!this.#shared.reading.run(this.#resume, chunk.length)) this.#socket.setPaused(true);
  }

  readonly #resume = (): void => {
    this.#waits--;
    this.#processRequests();
  };

  #ended(): void {
    if (this.#state === 'open') this.#state = 'ended';
    this.#polls.abort();
    this.#processRequests();
  }

  #processRequests(): void {
    try {
      while (this.#canStartRequest()) {
        const request = this.#reader.next(this.#maxFrameBytes);
        if (request === undefined) {
          this.#awaitMore();
          break;
        }
        this.#reservation.leave();
        this.#mayReadBody = false;
        if ((request.flag & RESPONSE) === 0) this.#admit(request);
        void this.#budget.betweenRequests()?.then(this.hold());
      }
    } catch (error) {
      if (error instanceof FrameError)
        this.#log.warn({ reason: error.message }, 'closing a RocketMQ connection that sent an invalid frame');
      else this.#log.error({ err: error }, 'a RocketMQ connection is closed because of an error in the broker');
      this.destroy();
    }
    if (this.#state === 'stopped' && this.#requests + this.#pulls === 0) this.#close();
    else if (this.#state === 'open') this.#socket.setPaused(!this.#canStartRequest());
  }

  #canStartRequest(): boolean {
    if (this.#waits > 0 || this.#requests >= MAX_REQUESTS || this.#requestBytes >= MAX_REQUEST_BYTES) return false;
    return this.#state === 'ended' || (this.#state === 'open' && !this.isBehind);
  }

  #awaitMore(): void {
    if (this.#state === 'ended') {
      this.#state = 'stopped';
      return;
    }
    if (this.#reader.awaited > MAX_FRAME_BYTES_BEFORE_LOGIN && this.#user === undefined && !this.#mayReadBody) {
      this.#logInByHeader();
      return;
    }
    const room = this.#reservation.enter(this.#reader.awaited);
    if (room === undefined) return;
    this.#waits++;
    void room.then(this.#resume);
  }

  /**
   * Authenticates from the header alone, because a producer's first request may be a large message. A signature covers
   * the body and cannot be verified yet, so at this stage it is enough that the access key has a configured secret key.
   */
  #logInByHeader(): void {
    const header = this.#reader.peekHeader();
    if (header === undefined) return;
    const credentials = credentialsIn(header, this.ctx.config);
    const login = credentials.isSigned === undefined ? this.model.login(credentials, this.peer) : Promise.resolve();
    const accepted = (): void => {
      this.#mayReadBody = true;
    };
    const refused = (error: unknown): void => {
      this.#refuse(header, error);
      void this.stop();
    };
    void login.then(accepted, refused).then(this.hold());
  }

  /** Every request carries credentials. While they stay the same, admission is synchronous. */
  #admit(request: Command): void {
    this.#isBinary = request.isBinary;
    const credentials = credentialsIn(request, this.ctx.config);
    const { accessKey, securityToken, isSigned } = credentials;
    const clientId = this.registrations.info?.clientId;
    const known = this.#login;
    const isSame =
      known?.accessKey === accessKey && known?.securityToken === securityToken && known?.isSigned === isSigned;
    if (known !== undefined && isSame && known.clientId === clientId && this.#isValid(known)) {
      this.#begin(request, known.caller);
      return;
    }
    this.#waits++;
    this.#log.clientId = clientId ?? null;
    const admitted = (caller: Caller): void => {
      this.#login = { ...credentials, clientId, caller };
      this.#user = caller.principal.name;
      if (this.#state === 'open' || this.#state === 'ended') this.#begin(request, caller);
    };
    void this.model
      .login(credentials, this.peer, clientId)
      .then(admitted, (error: unknown) => this.#refuse(request, error))
      .then(this.#resume);
  }

  #isValid({ caller }: Login): boolean {
    return this.ctx.authenticator.isValid(caller.principal);
  }

  #begin(request: Command, caller: Caller): void {
    const { code } = request;
    const isPull = code === Request.PULL_MESSAGE || code === Request.LITE_PULL_MESSAGE;
    let response: Response | Promise<Response>;
    try {
      const handler = this.#shared.handlers[code];
      if (handler === undefined)
        throw new RemotingRefusal(Status.REQUEST_CODE_NOT_SUPPORTED, `request type ${code} is not supported`);
      if (isPull && this.#pulls >= MAX_PULLS)
        throw new RemotingRefusal(Status.SYSTEM_BUSY, `a connection can have at most ${MAX_PULLS} pulls at a time`);
      if (isPull && request.size > MAX_PULL_REQUEST_BYTES)
        throw new RemotingRefusal(
          Status.SYSTEM_ERROR,
          `a pull request can have at most ${MAX_PULL_REQUEST_BYTES} bytes`,
        );
      response = handler(request, caller, this);
    } catch (error) {
      this.#refuse(request, error);
      return;
    }
    if (!(response instanceof Promise)) {
      this.#respond(request, response);
      return;
    }
    const bytes = isPull ? 0 : request.size;
    if (isPull) this.#pulls++;
    else this.#requests++;
    this.#requestBytes += bytes;
    const finish = (): void => {
      if (isPull) this.#pulls--;
      else this.#requests--;
      this.#requestBytes -= bytes;
      if (isPull) this.turns.update();
      if (this.#state !== 'open' || this.#socket.isPaused) this.#processRequests();
    };
    response.then(
      (answer) => {
        this.#respond(request, answer);
        finish();
      },
      (error: unknown) => {
        this.#refuse(request, error);
        finish();
      },
    );
  }

  #refuse(request: Command, error: unknown): void {
    const { code, flag } = request;
    const isKnown = error instanceof RemotingRefusal || error instanceof RocketError;
    const remark = isKnown ? error.message.slice(0, 1000) : 'internal error in the broker: see its log';
    if (!isKnown)
      this.#log.error({ err: error, request: code }, 'a RocketMQ request has failed because of an error in the broker');
    if ((flag & ONE_WAY) === 0 && !errorWouldSkipMessages(request, error))
      this.#respond(request, { status: statusOf(error), remark });
    else this.#log.warn({ request: code, reason: remark }, 'refused a RocketMQ request without sending a response');
  }

  #respond({ opaque, flag, isBinary }: Command, { status = Status.SUCCESS, remark, fields, body }: Response): void {
    if (flag & ONE_WAY) return;
    const header = { code: status, opaque, flag: RESPONSE, isBinary, remark, fields };
    this.#write(encodeHead(header, body?.length ?? 0), body);
  }

  #write(head: Uint8Array, body: Uint8Array | undefined): void {
    if (this.#state === 'closed') return;
    this.#socket.writer.write(head);
    if (body !== undefined && body.length > 0) this.#socket.writer.write(body);
  }

  #close(): void {
    this.#state = 'closed';
    this.#socket.writer.flush();
    this.#reservation.close();
    this.registrations.close();
    this.cluster.requesters.delete(this);
    const forget = (): void => {
      this.#shared.sweep.delete(this);
      this.#shared.closed(this);
      this.#resolveClosed();
    };
    const { stream } = this.#socket;
    if (stream.destroyed) forget();
    // keep reading, because closing a socket with unread bytes resets it and may lose the last responses
    else stream.once('close', forget).resume().end(this.#resolveClosed);
  }
}
