import type { Socket } from 'node:net';
import { connect as connectPlain } from 'node:net';
import { connect as connectTls, type SecureContextOptions } from 'node:tls';
import { type Clock, type Counter, Credit, type Logger, type Random, StorageError, type Timer } from '@robustmq/core';
import { MTU_PROBE } from '@robustmq/core/internal/cluster';
import { Backoff } from '@robustmq/core/internal/runtime';
import type { Address } from './address.ts';
import { Connection, MAX_MESSAGE_BYTES, type Message } from './connection.ts';
import { decodeError } from './errors.ts';
import { type Body, bytesOf, KIND } from './frame.ts';
import {
  decodeHello,
  decodeRefusal,
  encodeHello,
  hasClaims,
  type Identity,
  isProof,
  type PeerCheck,
  proofOf,
  validateHello,
  versionWith,
  withoutClaims,
} from './hello.ts';
import { encodeRequest } from './request.ts';

const HANDSHAKE_TIMEOUT_MS = 5000;
const INITIAL_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2000;
const DEFAULT_TIMEOUT_MS = 10_000;
/** Fixed credit cost per request, which bounds the number of requests that the peer processes concurrently. */
const REQUEST_COST = 512;
/** One-way messages are dropped if the connection's send queue would exceed this size. */
const MAX_MESSAGES_BYTES = MAX_MESSAGE_BYTES;

export interface LinkOptions {
  readonly self: Identity;
  readonly peerCheck?: PeerCheck;
  /** `undefined` accepts any node at the address. */
  readonly to: number | undefined;
  /** The node's current address; `undefined` if it has not advertised one or is gone. */
  readonly address: () => Address | undefined;
  /** Returns the current TLS settings. Called for each new connection. */
  readonly tls: () => SecureContextOptions | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Called when an established connection has closed. */
  readonly onDisconnect?: () => void;
  readonly maxRedialMs?: number;
  readonly traffic?: (node: number) => Counter;
}

export interface CallSettings {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

interface PendingCall {
  readonly service: string;
  readonly correlation: number;
  readonly body: readonly Uint8Array[];
  readonly cost: number;
  state: 'waiting' | 'launched' | 'sent';
  /** The caller no longer waits for it. The peer may still be processing it. */
  isOver: boolean;
  readonly resolve: (answer: Uint8Array) => void;
  readonly reject: (error: StorageError) => void;
}

/** A client connection to one other node. It connects on demand and reconnects after a disconnect. */
export class Link {
  readonly #options: LinkOptions;
  #connection: Connection | undefined;
  /** The peer's request credit, set after the handshake. */
  #credit: Credit | undefined;
  #creditBytes = 0;
  #waiting: PendingCall[] = [];
  #isWaitingForCredit = false;
  readonly #inFlight = new Map<number, PendingCall>();
  #correlation = 0;
  readonly #backoff: Backoff;
  #backoffUntil = Number.NEGATIVE_INFINITY;
  #lastError: Error | undefined;
  #isClosed = false;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#backoff = new Backoff(INITIAL_BACKOFF_MS, options.maxRedialMs ?? MAX_BACKOFF_MS);
  }

  /** @throws the same errors as `Nodes.call` */
  call(service: string, body: Body, settings: CallSettings = {}): Promise<Uint8Array> {
    const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = settings;
    const { clock, to } = this.#options;
    const bytes = bytesOf(body);
    if (bytes > MAX_MESSAGE_BYTES - 1024)
      return Promise.reject(
        new StorageError('INVALID_ARGUMENT', `a request of ${bytes} bytes exceeds the size limit`, { where: service }),
      );
    if (signal?.aborted) return Promise.reject(new StorageError('ABORTED', 'the call was aborted', { where: service }));
    return new Promise((resolve, reject) => {
      const settled = (): void => {
        timer.cancel();
        signal?.removeEventListener('abort', abort);
      };
      const pending: PendingCall = {
        service,
        correlation: this.#nextCorrelation(),
        body: encodeRequest(service, timeoutMs, body),
        cost: bytes + REQUEST_COST,
        state: 'waiting',
        isOver: false,
        resolve: (answer) => {
          settled();
          resolve(answer);
        },
        reject: (error) => {
          settled();
          reject(error);
        },
      };
      const abort = (): void => this.#abandon(pending, 'ABORTED', 'the call was aborted');
      const timer = clock.timer(timeoutMs, () =>
        this.#abandon(pending, 'TIMEOUT', `${nameOf(to)} has not answered in ${timeoutMs} ms`),
      );
      signal?.addEventListener('abort', abort);
      this.#waiting.push(pending);
      this.#sendWaiting();
    });
  }

  /**
   * Sends a one-way message.
   * @returns false if it was dropped because there is no connection yet or the queue is full
   */
  send(service: string, body: Body): boolean {
    if (this.#credit === undefined || this.#connection === undefined) {
      this.#connect();
      return false;
    }
    if (this.#connection.queuedBytes + bytesOf(body) > MAX_MESSAGES_BYTES) return false;
    const correlation = this.#nextCorrelation();
    this.#connection.send({ kind: KIND.message, correlation, body: encodeRequest(service, 0, body) });
    return true;
  }

  /**
   * Returns `undefined` if a request of this size would be sent or rejected immediately. Otherwise wait for the promise
   * and check again.
   */
  ready(bytes: number): Promise<void> | undefined {
    return this.#credit?.wait(this.#costOf(bytes + REQUEST_COST));
  }

  /** Connects now, unless it is connected. */
  prepare(): void {
    this.#connect();
  }

  /** It has no connection and no call. */
  get isIdle(): boolean {
    return this.#connection === undefined && this.#waiting.length === 0;
  }

  get lastError(): string | undefined {
    return this.#lastError?.message;
  }

  /** Closes the link permanently. */
  close(): void {
    this.#isClosed = true;
    const why = new Error('this node is stopping');
    if (this.#connection === undefined) this.#failAll(why);
    else this.#connection.close(why);
  }

  #nextCorrelation(): number {
    do this.#correlation = (this.#correlation % 0xffff_ffff) + 1;
    while (this.#inFlight.has(this.#correlation));
    return this.#correlation;
  }

  /** Sends waiting requests in order, as far as the peer's credit allows. */
  #sendWaiting(): void {
    if (this.#waiting.length === 0 || this.#isWaitingForCredit) return;
    const credit = this.#credit;
    const connection = this.#connection;
    if (credit === undefined || connection === undefined) {
      this.#connect();
      return;
    }
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const pending = next;
      const cost = this.#costOf(pending.cost);
      const creditAvailable = credit.wait(cost);
      if (creditAvailable !== undefined) {
        this.#isWaitingForCredit = true;
        const resume = (): void => {
          this.#isWaitingForCredit = false;
          this.#sendWaiting();
        };
        creditAvailable.then(resume, resume);
        return;
      }
      credit.take(cost);
      this.#waiting.shift();
      pending.state = 'launched';
      this.#inFlight.set(pending.correlation, pending);
      const sent = (): void => {
        pending.state = 'sent';
      };
      connection.send({ kind: KIND.request, correlation: pending.correlation, body: pending.body, sent });
    }
  }

  /** Caps the cost, so that even the largest request can be sent when no other is in flight. */
  #costOf(cost: number): number {
    return Math.min(cost, this.#creditBytes);
  }

  #abandon(pending: PendingCall, code: 'ABORTED' | 'TIMEOUT', message: string): void {
    if (pending.isOver) return;
    pending.isOver = true;
    let isKnown = true;
    if (pending.state === 'waiting') this.#waiting = this.#waiting.filter((other) => other !== pending);
    else if (this.#connection?.withdraw(pending.correlation)) this.#settle(pending);
    else {
      isKnown = false;
      this.#connection?.send({ kind: KIND.cancel, correlation: pending.correlation, body: [] });
    }
    pending.reject(new StorageError(code, message, { where: pending.service, outcome: isKnown ? 'none' : 'unknown' }));
  }

  #settle(pending: PendingCall): void {
    this.#inFlight.delete(pending.correlation);
    this.#credit?.give(this.#costOf(pending.cost));
  }

  // ---- the connection

  #connect(): void {
    if (this.#connection !== undefined) return;
    const { address, clock, random, to, tls, self, peerCheck } = this.#options;
    const isBackingOff = clock.monotonic() < this.#backoffUntil;
    const target = this.#isClosed || isBackingOff ? undefined : address();
    if (target === undefined) {
      this.#failAll(this.#lastError ?? new Error('it has not advertised an address'));
      return;
    }
    const context = tls();
    const { host, port } = target;
    // host names are not checked: the CA signs only this cluster's nodes, and the hello identifies the node
    const stream: Socket =
      context === undefined
        ? connectPlain({ host, port, noDelay: true })
        : connectTls({ ...context, host, port, checkServerIdentity: () => undefined });
    stream.setNoDelay(true);
    const nonce = self.secret === undefined ? {} : { nonce: random.uuid() };
    let handshakeTimer: Timer | undefined;
    const connection = new Connection({
      stream,
      clock,
      traffic: to === undefined ? undefined : this.#options.traffic?.(to),
      message: (message) => {
        if (this.#credit !== undefined) this.#onMessage(message);
        else {
          handshakeTimer?.cancel();
          this.#completeHandshake(connection, message, nonce.nonce);
        }
      },
      closed: (why) => {
        handshakeTimer?.cancel();
        this.#closed(why);
      },
    });
    this.#connection = connection;
    stream.once(context === undefined ? 'connect' : 'secureConnect', () =>
      connection.send({
        kind: KIND.hello,
        correlation: 0,
        body: encodeHello(self, { ...nonce, ...(to !== undefined && { to }), claims: peerCheck?.claims(to) }),
      }),
    );
    handshakeTimer = clock.timer(HANDSHAKE_TIMEOUT_MS, () =>
      connection.close(new Error(`no hello came within ${HANDSHAKE_TIMEOUT_MS} ms`)),
    );
  }

  #completeHandshake(connection: Connection, { kind, body }: Message, nonce: string | undefined): void {
    const { self, to, logger, peerCheck } = this.#options;
    if (kind === KIND.refusal) throw refused(body);
    if (kind !== KIND.hello) throw new Error('it did not begin with a hello');
    const hello = decodeHello(body);
    const refusal = validateHello(self, hello);
    if (refusal !== undefined) throw new Error(`${refusal.message}. ${refusal.hint}`);
    if (to !== undefined && hello.node !== to) throw new Error(`node ${hello.node} answers at its address`);
    connection.open(versionWith(hello));
    if (self.secret !== undefined) {
      const nonces = [nonce, hello.nonce, self.node, hello.node];
      if (!isProof(hello.proof, proofOf(self.secret, 'who answers', nonces)))
        throw new Error(`node ${hello.node} does not know the secret of the cluster`);
      const proof = proofOf(self.secret, 'who connects', nonces);
      const why = hello.refusal ?? (hasClaims(hello) ? peerCheck?.refusal(hello) : undefined);
      const last = { kind: KIND.hello, correlation: 0, body: encodeHello(self, { proof, refusal: why }) };
      if (why !== undefined) {
        peerCheck?.refused?.(hello.node, why);
        connection.close(new Error(why), last);
        return;
      }
      if (peerCheck !== undefined && to !== undefined && !hasClaims(hello)) {
        const { message, hint } = withoutClaims(hello);
        throw new Error(`${message}. ${hint}`);
      }
      connection.send(last);
    }
    // With a wrong MTU, each new connection would otherwise work until its first large message.
    if (to !== undefined) connection.send({ kind: KIND.alive, correlation: 0, body: MTU_PROBE });
    this.#creditBytes = hello.credit ?? MAX_MESSAGE_BYTES;
    this.#credit = new Credit(this.#creditBytes);
    this.#backoff.reset();
    if (this.#lastError !== undefined)
      logger.info({ stateOf: `node/${to}`, node: to }, 'another node is reached again');
    this.#lastError = undefined;
    this.#sendWaiting();
  }

  #onMessage({ kind, correlation, body }: Message): void {
    if (kind === KIND.refusal) throw refused(body);
    const pending = this.#inFlight.get(correlation);
    if (pending === undefined) return;
    this.#settle(pending);
    if (pending.isOver) return;
    pending.isOver = true;
    if (kind === KIND.answer) pending.resolve(body);
    else pending.reject(decodeError(body));
  }

  #closed(why: Error): void {
    const { clock, random, logger, to } = this.#options;
    if (this.#credit !== undefined && !this.#isClosed) this.#options.onDisconnect?.();
    this.#connection = undefined;
    this.#credit?.end(new StorageError('NODE_DOWN', why.message));
    this.#credit = undefined;
    this.#backoffUntil = clock.monotonic() + this.#backoff.next() * (0.5 + random.next() / 2);
    if (this.#lastError === undefined && !this.#isClosed)
      logger.warn({ stateOf: `node/${to}`, node: to, why: why.message }, 'another node cannot be reached');
    this.#lastError = why;
    this.#failAll(why);
  }

  /** Fails all calls. The outcome of those already sent is unknown; the others were not applied. */
  #failAll(why: Error): void {
    const all = [...this.#inFlight.values(), ...this.#waiting];
    this.#inFlight.clear();
    this.#waiting = [];
    for (const pending of all) {
      if (pending.isOver) continue;
      pending.isOver = true;
      const { service, state } = pending;
      const { to } = this.#options;
      pending.reject(
        state === 'sent'
          ? new StorageError('TIMEOUT', `${nameOf(to)} went away before it answered: ${why.message}`, {
              where: service,
            })
          : new StorageError('NODE_DOWN', `${nameOf(to)} cannot be reached: ${why.message}`, { where: service }),
      );
    }
  }
}

function nameOf(node: number | undefined): string {
  return node === undefined ? 'the remote node' : `node ${node}`;
}

function refused(body: Uint8Array): Error {
  const { message, hint } = decodeRefusal(body);
  return new Error(hint === undefined ? message : `${message}. ${hint}`);
}
