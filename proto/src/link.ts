import type { Socket } from 'node:net';
import { connect as connectPlain } from 'node:net';
import { connect as connectTls, type SecureContextOptions } from 'node:tls';
import { type Clock, Credit, type Logger, type Random, StorageError, type Timer } from '@robustmq/core';
import type { Address } from './address.ts';
import { Connection, MAX_MESSAGE_BYTES, type Message } from './connection.ts';
import { decodeError } from './errors.ts';
import { type Body, bytesOf, KIND } from './frame.ts';
import {
  decodeHello,
  decodeRefusal,
  encodeHello,
  type Identity,
  isProof,
  objection,
  proofOf,
  versionWith,
} from './hello.ts';
import { encodeRequest } from './request.ts';

const GREETING_MS = 5000;
const FIRST_REST_MS = 50;
const MAX_REST_MS = 2000;
const DEFAULT_TIMEOUT_MS = 10_000;
/** What a request costs beside its bytes: it bounds how many the other end works on at a time. */
const REQUEST_COST = 512;
/** Of messages without answer that wait for the socket. */
const MAX_MESSAGES_BYTES = MAX_MESSAGE_BYTES;

export interface LinkOptions {
  readonly self: Identity;
  /** `undefined`: whoever answers at the address. */
  readonly to: number | undefined;
  /** Where the node is reached now; `undefined`: it has not said so, or is gone. */
  readonly address: () => Address | undefined;
  /** Read for each connection. */
  readonly tls: () => SecureContextOptions | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** A connection that worked has ended. */
  readonly cut?: () => void;
  readonly maxRedialMs?: number;
}

export interface CallSettings {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

interface Pending {
  readonly service: string;
  readonly correlation: number;
  readonly body: readonly Uint8Array[];
  readonly cost: number;
  state: 'waiting' | 'launched' | 'sent';
  /** Nobody waits for it any more; the other end may still work on it. */
  isOver: boolean;
  readonly resolve: (answer: Uint8Array) => void;
  readonly reject: (error: StorageError) => void;
}

/** The way to one other node. It connects when there is something to say, and again when the connection was cut. */
export class Link {
  readonly #options: LinkOptions;
  #connection: Connection | undefined;
  /** Of the other end, once it has said hello. */
  #credit: Credit | undefined;
  #creditBytes = 0;
  #waiting: Pending[] = [];
  #isPausing = false;
  readonly #launched = new Map<number, Pending>();
  #correlation = 0;
  #restMs = FIRST_REST_MS;
  #restUntil = Number.NEGATIVE_INFINITY;
  #trouble: Error | undefined;
  #isClosed = false;

  constructor(options: LinkOptions) {
    this.#options = options;
  }

  /** @throws as `Nodes.call` */
  call(service: string, body: Body, settings: CallSettings = {}): Promise<Uint8Array> {
    const { timeoutMs = DEFAULT_TIMEOUT_MS, signal } = settings;
    const { clock, to } = this.#options;
    const bytes = bytesOf(body);
    if (bytes > MAX_MESSAGE_BYTES - 1024)
      return Promise.reject(new StorageError('INVALID_ARGUMENT', `a request of ${bytes} bytes`, { where: service }));
    if (signal?.aborted) return Promise.reject(new StorageError('ABORTED', 'the call was aborted', { where: service }));
    return new Promise((resolve, reject) => {
      const settled = (): void => {
        timer.cancel();
        signal?.removeEventListener('abort', abort);
      };
      const pending: Pending = {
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
      const abort = (): void => this.#giveUp(pending, 'ABORTED', 'the call was aborted');
      const timer = clock.timer(timeoutMs, () =>
        this.#giveUp(pending, 'TIMEOUT', `${nameOf(to)} has not answered in ${timeoutMs} ms`),
      );
      signal?.addEventListener('abort', abort);
      this.#waiting.push(pending);
      this.#launch();
    });
  }

  /** What has no answer. @returns false: it was dropped, since there is no connection yet or too much waits for it */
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

  /** `undefined`: a request of so many bytes goes at once, or is refused at once. Else ask again then. */
  ready(bytes: number): Promise<void> | undefined {
    return this.#credit?.wait(this.#costOf(bytes + REQUEST_COST));
  }

  /** Connects now, unless it is connected. */
  prepare(): void {
    this.#connect();
  }

  get trouble(): string | undefined {
    return this.#trouble?.message;
  }

  /** For good. */
  close(): void {
    this.#isClosed = true;
    const why = new Error('this node is stopping');
    if (this.#connection === undefined) this.#failAll(why);
    else this.#connection.close(why);
  }

  #nextCorrelation(): number {
    do this.#correlation = (this.#correlation % 0xffff_ffff) + 1;
    while (this.#launched.has(this.#correlation));
    return this.#correlation;
  }

  /** Sends what waits, in order, as far as the other end has room. */
  #launch(): void {
    if (this.#waiting.length === 0 || this.#isPausing) return;
    const credit = this.#credit;
    const connection = this.#connection;
    if (credit === undefined || connection === undefined) {
      this.#connect();
      return;
    }
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const pending = next;
      const cost = this.#costOf(pending.cost);
      const room = credit.wait(cost);
      if (room !== undefined) {
        this.#isPausing = true;
        const goOn = (): void => {
          this.#isPausing = false;
          this.#launch();
        };
        room.then(goOn, goOn);
        return;
      }
      credit.take(cost);
      this.#waiting.shift();
      pending.state = 'launched';
      this.#launched.set(pending.correlation, pending);
      const sent = (): void => {
        pending.state = 'sent';
      };
      connection.send({ kind: KIND.request, correlation: pending.correlation, body: pending.body, sent });
    }
  }

  /** The largest request goes when there is no other. */
  #costOf(cost: number): number {
    return Math.min(cost, this.#creditBytes);
  }

  #giveUp(pending: Pending, code: 'ABORTED' | 'TIMEOUT', message: string): void {
    if (pending.isOver) return;
    pending.isOver = true;
    let isKnown = true;
    if (pending.state === 'waiting') this.#waiting = this.#waiting.filter((other) => other !== pending);
    else if (this.#connection?.recall(pending.correlation)) this.#settle(pending);
    else {
      isKnown = false;
      this.#connection?.send({ kind: KIND.cancel, correlation: pending.correlation, body: [] });
    }
    pending.reject(new StorageError(code, message, { where: pending.service, outcome: isKnown ? 'none' : 'unknown' }));
  }

  #settle(pending: Pending): void {
    this.#launched.delete(pending.correlation);
    this.#credit?.give(this.#costOf(pending.cost));
  }

  // ---- the connection

  #connect(): void {
    if (this.#connection !== undefined) return;
    const { address, clock, random, to, tls, self } = this.#options;
    const isResting = clock.monotonic() < this.#restUntil;
    const place = this.#isClosed || isResting ? undefined : address();
    if (place === undefined) {
      this.#failAll(this.#trouble ?? new Error('it has not said where it is reached'));
      return;
    }
    const context = tls();
    const { host, port } = place;
    // the authority signs nodes of this cluster and nobody else; which of them it is the hello says
    const stream: Socket =
      context === undefined
        ? connectPlain({ host, port, noDelay: true })
        : connectTls({ ...context, host, port, checkServerIdentity: () => undefined });
    stream.setNoDelay(true);
    const nonce = self.secret === undefined ? {} : { nonce: random.uuid() };
    let greeting: Timer | undefined;
    const connection = new Connection({
      stream,
      clock,
      message: (message) => {
        if (this.#credit !== undefined) this.#take(message);
        else {
          greeting?.cancel();
          this.#greeted(connection, message, nonce.nonce);
        }
      },
      closed: (why) => {
        greeting?.cancel();
        this.#closed(why);
      },
    });
    this.#connection = connection;
    stream.once(context === undefined ? 'connect' : 'secureConnect', () =>
      connection.send({
        ...{ kind: KIND.hello, correlation: 0 },
        body: encodeHello(self, { ...nonce, ...(to !== undefined && { to }) }),
      }),
    );
    greeting = clock.timer(GREETING_MS, () => connection.close(new Error(`no hello came within ${GREETING_MS} ms`)));
  }

  #greeted(connection: Connection, { kind, body }: Message, nonce: string | undefined): void {
    const { self, to, logger } = this.#options;
    if (kind === KIND.refusal) throw refused(body);
    if (kind !== KIND.hello) throw new Error('it did not begin with a hello');
    const hello = decodeHello(body);
    const wrong = objection(self, hello);
    if (wrong !== undefined) throw new Error(`${wrong.message}. ${wrong.hint}`);
    if (to !== undefined && hello.node !== to) throw new Error(`node ${hello.node} answers at its address`);
    connection.open(versionWith(hello));
    if (self.secret !== undefined) {
      const nonces = [nonce, hello.nonce, self.node, hello.node];
      if (!isProof(hello.proof, proofOf(self.secret, 'who answers', nonces)))
        throw new Error(`node ${hello.node} does not know the secret of the cluster`);
      const proof = proofOf(self.secret, 'who connects', nonces);
      connection.send({ kind: KIND.hello, correlation: 0, body: encodeHello(self, { proof }) });
    }
    this.#creditBytes = hello.credit ?? MAX_MESSAGE_BYTES;
    this.#credit = new Credit(this.#creditBytes);
    this.#restMs = FIRST_REST_MS;
    if (this.#trouble !== undefined) logger.info({ node: to }, 'another node is reached again');
    this.#trouble = undefined;
    this.#launch();
  }

  #take({ kind, correlation, body }: Message): void {
    if (kind === KIND.refusal) throw refused(body);
    const pending = this.#launched.get(correlation);
    if (pending === undefined) return;
    this.#settle(pending);
    if (pending.isOver) return;
    pending.isOver = true;
    if (kind === KIND.answer) pending.resolve(body);
    else pending.reject(decodeError(body));
  }

  #closed(why: Error): void {
    const { clock, random, logger, to } = this.#options;
    if (this.#credit !== undefined && !this.#isClosed) this.#options.cut?.();
    this.#connection = undefined;
    this.#credit?.end(new StorageError('NODE_DOWN', why.message));
    this.#credit = undefined;
    this.#restUntil = clock.monotonic() + this.#restMs * (0.5 + random.next() / 2);
    this.#restMs = Math.min(2 * this.#restMs, this.#options.maxRedialMs ?? MAX_REST_MS);
    if (this.#trouble === undefined && !this.#isClosed)
      logger.warn({ node: to, why: why.message }, 'another node cannot be reached');
    this.#trouble = why;
    this.#failAll(why);
  }

  /** What the other end may have is unknown, all else was not done. */
  #failAll(why: Error): void {
    const all = [...this.#launched.values(), ...this.#waiting];
    this.#launched.clear();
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
  return node === undefined ? 'the node there' : `node ${node}`;
}

function refused(body: Uint8Array): Error {
  const { message, hint } = decodeRefusal(body);
  return new Error(hint === undefined ? message : `${message}. ${hint}`);
}
