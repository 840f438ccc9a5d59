import type { Socket } from 'node:net';
import { type Clock, Credit, type Random, StorageError, type Timer } from '@robustmq/core';
import { Connection, type Message } from './connection.ts';
import { encodeError } from './errors.ts';
import { type Body, joined, KIND, piecesOf } from './frame.ts';
import {
  decodeHello,
  encodeHello,
  encodeRefusal,
  type Hello,
  hasClaims,
  type Identity,
  isProof,
  NO_SECRET,
  type PeerCheck,
  proofOf,
  type Refusal,
  validateHello,
  versionWith,
  withoutClaims,
} from './hello.ts';
import { CREDIT_BYTES, IncomingCall } from './incoming-call.ts';
import { decodeRequest, serviceOf } from './request.ts';
import type { Call, Services } from './services.ts';

const HANDSHAKE_TIMEOUT_MS = 5000;

export interface InboundLinkOptions {
  readonly self: Identity;
  readonly services: Services;
  readonly peerCheck?: PeerCheck | undefined;
  readonly clock: Clock;
  readonly random: Random;
  /** Called with each first hello, before it is validated. */
  readonly called?: (hello: Hello) => void;
  /** Called when a peer is rejected. */
  readonly refused: (peer: string, why: Error) => void;
}

/** A connection opened by another node. Serves that node's requests. */
export class InboundLink {
  readonly #options: InboundLinkOptions;
  readonly #connection: Connection;
  readonly #peer: string;
  readonly #calls = new Map<number, IncomingCall>();
  readonly #responseCredits = new Map<string, Credit>();
  readonly #handshakeTimer: Timer;
  #hello: Hello | undefined;
  /** The peer's hello and the expected proof, until the peer has proven that it knows the secret. */
  #unproven: { readonly hello: Hello; readonly proof: string } | undefined;

  constructor(stream: Socket, peer: string, options: InboundLinkOptions) {
    this.#options = options;
    this.#peer = peer;
    this.#connection = new Connection({
      stream,
      isBorrowed: (request) => options.services.isBorrowed(serviceOf(request)),
      clock: options.clock,
      message: (message) => this.#onMessage(message),
      closed: (why) => this.#closed(why),
    });
    this.#handshakeTimer = options.clock.timer(HANDSHAKE_TIMEOUT_MS, () =>
      this.#connection.close(new Error(`no hello came within ${HANDSHAKE_TIMEOUT_MS} ms`)),
    );
  }

  #onMessage(message: Message): void {
    const { kind, correlation, body } = message;
    const { services } = this.#options;
    if (this.#hello === undefined) this.#handshake(message);
    else if (!this.#passesCheck(this.#hello)) return;
    else if (kind === KIND.request) void this.#handleRequest(correlation, body, this.#hello);
    else if (kind === KIND.cancel) this.#calls.get(correlation)?.abort();
    else if (kind === KIND.message) {
      const { service, body: own } = decodeRequest(body);
      services.take(service, own, this.#hello.node);
    } else throw new Error(`the connecting node sent an unexpected message of kind ${kind}`);
  }

  #handshake({ kind, body }: Message): void {
    if (kind !== KIND.hello) throw new Error('it did not begin with a hello');
    const { self, random, peerCheck } = this.#options;
    const hello = decodeHello(body);
    if (this.#unproven !== undefined) {
      if (!isProof(hello.proof, this.#unproven.proof)) this.#refuse(NO_SECRET);
      else if (this.#passesCheck(this.#unproven.hello, hello.refusal)) this.#accept(this.#unproven.hello);
      return;
    }
    this.#options.called?.(hello);
    const lacksClaims = peerCheck !== undefined && hello.to !== undefined && !hasClaims(hello);
    const refusal = validateHello(self, hello) ?? (lacksClaims ? withoutClaims(hello) : undefined);
    if (refusal !== undefined) {
      this.#refuse(refusal);
      return;
    }
    const greet = (more: Pick<Hello, 'nonce' | 'proof'>): void =>
      this.#connection.send({
        kind: KIND.hello,
        correlation: 0,
        body: encodeHello(self, {
          credit: CREDIT_BYTES,
          ...(hasClaims(hello) && { claims: peerCheck?.claims(hello.node), refusal: peerCheck?.refusal(hello) }),
          ...more,
        }),
      });
    if (self.secret === undefined) {
      greet({});
      this.#accept(hello);
      return;
    }
    const nonce = random.uuid();
    const nonces = [hello.nonce, nonce, hello.node, self.node];
    greet({ nonce, proof: proofOf(self.secret, 'who answers', nonces) });
    this.#unproven = { hello, proof: proofOf(self.secret, 'who connects', nonces) };
  }

  /** Closes the connection if not. Repeated, because a starting node may learn only later who its peers are. */
  #passesCheck(hello: Hello, refusalOfPeer?: string): boolean {
    const { peerCheck } = this.#options;
    if (peerCheck === undefined || !hasClaims(hello)) return true;
    const refusal = refusalOfPeer ?? peerCheck.refusal(hello);
    peerCheck.heard?.(hello, refusal);
    if (refusal === undefined) return true;
    peerCheck.refused?.(hello.node, refusal);
    this.#refuse({ message: refusal });
    return false;
  }

  #accept(hello: Hello): void {
    this.#handshakeTimer.cancel();
    this.#hello = hello;
    this.#connection.open(versionWith(hello));
  }

  #refuse(refusal: Refusal): void {
    const { message, hint } = refusal;
    this.#connection.close(new Error(hint === undefined ? message : `${message}. ${hint}`), {
      kind: KIND.refusal,
      correlation: 0,
      body: encodeRefusal(refusal),
    });
  }

  /** Never rejects. */
  async #handleRequest(correlation: number, bytes: Uint8Array, hello: Hello): Promise<void> {
    const { node, session } = hello;
    const { clock, services } = this.#options;
    let call: IncomingCall | undefined;
    let kind: number = KIND.answer;
    let answer: Body;
    try {
      const { service, timeoutMs, body } = decodeRequest(bytes);
      call = new IncomingCall(session, timeoutMs, clock, this.#creditOf);
      this.#calls.set(correlation, call);
      answer = await services.answer(service, body, node, call);
    } catch (error) {
      kind = KIND.failure;
      answer = encodeError(error);
    }
    const flushed = call?.finish();
    this.#calls.delete(correlation);
    this.#connection.send({ kind, correlation, body: answer, ...(flushed && { flushed }) });
  }

  readonly #creditOf = (instance: string): Credit => {
    const credit = this.#responseCredits.get(instance) ?? new Credit(CREDIT_BYTES);
    this.#responseCredits.set(instance, credit);
    return credit;
  };

  #closed(why: Error): void {
    const { refused } = this.#options;
    this.#handshakeTimer.cancel();
    // do not report port probes, which send nothing
    if (this.#hello === undefined && this.#connection.hasReceived) refused(this.#peer, why);
    for (const call of this.#calls.values()) call.abort();
    for (const credit of this.#responseCredits.values()) credit.end(new StorageError('ABORTED', why.message));
  }
}

/** Calls a handler on this node. */
export async function handleLocally(
  services: Services,
  service: string,
  body: Body,
  call: Call,
  node: number,
): Promise<Uint8Array> {
  return joined(piecesOf(await services.answer(service, joined(piecesOf(body)), node, call)));
}
