import type { Duplex } from 'node:stream';
import { type Clock, Credit, type Random, StorageError, type Timer } from '@robustmq/core';
import { Connection, type Message } from './connection.ts';
import { encodeError } from './errors.ts';
import { type Body, joined, KIND, piecesOf } from './frame.ts';
import {
  decodeHello,
  encodeHello,
  encodeRefusal,
  type Hello,
  type Identity,
  isProof,
  NO_SECRET,
  objection,
  proofOf,
  type Refusal,
  versionWith,
} from './hello.ts';
import { CREDIT_BYTES, IncomingCall } from './incoming-call.ts';
import { decodeRequest } from './request.ts';
import type { Call, Services } from './services.ts';

const GREETING_MS = 5000;

export interface WelcomeOptions {
  readonly self: Identity;
  readonly services: Services;
  readonly clock: Clock;
  readonly random: Random;
  /** Told of each first hello, before it is checked. */
  readonly called?: (hello: Hello) => void;
  /** Told of who is not let in. */
  readonly refused: (peer: string, why: Error) => void;
}

/** One connection that another node has opened: answers what it asks. */
export class Welcome {
  readonly #options: WelcomeOptions;
  readonly #connection: Connection;
  readonly #peer: string;
  readonly #calls = new Map<number, IncomingCall>();
  readonly #answers = new Credit(CREDIT_BYTES);
  readonly #greeting: Timer;
  #hello: Hello | undefined;
  /** Who has said hello, and how it has to prove that it knows the secret. */
  #unproven: { readonly hello: Hello; readonly proof: string } | undefined;

  constructor(stream: Duplex, peer: string, options: WelcomeOptions) {
    this.#options = options;
    this.#peer = peer;
    this.#connection = new Connection({
      stream,
      clock: options.clock,
      message: (message) => this.#take(message),
      closed: (why) => this.#closed(why),
    });
    this.#greeting = options.clock.timer(GREETING_MS, () =>
      this.#connection.close(new Error(`no hello came within ${GREETING_MS} ms`)),
    );
  }

  #take(message: Message): void {
    const { kind, correlation, body } = message;
    const { services } = this.#options;
    if (this.#hello === undefined) this.#greet(message);
    else if (kind === KIND.request) void this.#answer(correlation, body, this.#hello);
    else if (kind === KIND.cancel) this.#calls.get(correlation)?.abort();
    else if (kind === KIND.message) {
      const { service, body: own } = decodeRequest(body);
      services.take(service, own, this.#hello.node);
    } else throw new Error(`a message of kind ${kind} from who connected`);
  }

  #greet({ kind, body }: Message): void {
    if (kind !== KIND.hello) throw new Error('it did not begin with a hello');
    const { self, random } = this.#options;
    const hello = decodeHello(body);
    if (this.#unproven !== undefined) {
      if (isProof(hello.proof, this.#unproven.proof)) this.#letIn(this.#unproven.hello);
      else this.#refuse(NO_SECRET);
      return;
    }
    this.#options.called?.(hello);
    const wrong = objection(self, hello);
    if (wrong !== undefined) {
      this.#refuse(wrong);
      return;
    }
    const greet = (more: Pick<Hello, 'nonce' | 'proof'>): void =>
      this.#connection.send({
        ...{ kind: KIND.hello, correlation: 0 },
        body: encodeHello(self, { credit: CREDIT_BYTES, ...more }),
      });
    if (self.secret === undefined) {
      greet({});
      this.#letIn(hello);
      return;
    }
    const nonce = random.uuid();
    const nonces = [hello.nonce, nonce, hello.node, self.node];
    greet({ nonce, proof: proofOf(self.secret, 'who answers', nonces) });
    this.#unproven = { hello, proof: proofOf(self.secret, 'who connects', nonces) };
  }

  #letIn(hello: Hello): void {
    this.#greeting.cancel();
    this.#hello = hello;
    this.#connection.open(versionWith(hello));
  }

  #refuse(refusal: Refusal): void {
    const { message, hint } = refusal;
    this.#connection.close(new Error(`${message}. ${hint}`), {
      ...{ kind: KIND.refusal, correlation: 0 },
      body: encodeRefusal(refusal),
    });
  }

  /** Never rejects. */
  async #answer(correlation: number, bytes: Uint8Array, { node, session }: Hello): Promise<void> {
    const { clock, services } = this.#options;
    let call: IncomingCall | undefined;
    let kind: number = KIND.answer;
    let answer: Body;
    try {
      const { service, timeoutMs, body } = decodeRequest(bytes);
      call = new IncomingCall(session, timeoutMs, clock, this.#answers);
      this.#calls.set(correlation, call);
      answer = await services.answer(service, body, node, call);
    } catch (error) {
      kind = KIND.failure;
      answer = encodeError(error);
    }
    const held = call?.finish() ?? 0;
    this.#calls.delete(correlation);
    const flushed = (): void => this.#answers.give(held);
    this.#connection.send({ kind, correlation, body: answer, ...(held > 0 && { flushed }) });
  }

  #closed(why: Error): void {
    const { refused } = this.#options;
    this.#greeting.cancel();
    // who only looks whether the port is open says nothing
    if (this.#hello === undefined && this.#connection.hasHeard) refused(this.#peer, why);
    for (const call of this.#calls.values()) call.abort();
    this.#answers.end(new StorageError('ABORTED', why.message));
  }
}

/** For a handler that is on this node itself. */
export async function answerHere(
  services: Services,
  service: string,
  body: Body,
  call: Call,
  node: number,
): Promise<Uint8Array> {
  return joined(piecesOf(await services.answer(service, joined(piecesOf(body)), node, call)));
}
