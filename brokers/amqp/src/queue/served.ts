import { inTime, type Steps } from '@robustmq/broker-common';
import type { Message } from '../model/message.ts';
import type { PublishSink, QueueCounts } from '../model/port.ts';
import type { Backing, QueueSpec, Shared } from './backing.ts';
import { enqueueLetter, isRefusal } from './dead-letters.ts';
import { deadLetterOf } from './death.ts';
import { Dispatcher, type Server } from './dispatcher.ts';
import { ITEM_BYTES } from './line.ts';
import { refusesWhenFull } from './rules.ts';

/** Of messages that wait to be let in, before their publishers have to wait. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
const FLUSH_TIMEOUT_MS = 5000;

interface Applicant {
  readonly message: Message;
  readonly sink: PublishSink;
  readonly token: number;
}

/** A dispatcher with its way in. Where a full queue refuses messages they are let in by turns, each against an exact count. */
export class ServedQueue extends Dispatcher implements Server {
  readonly #shared: Shared;
  readonly #spec: QueueSpec;
  #waiting: Applicant[] = [];
  #waitingBytes = 0;
  #turn: Promise<void> | undefined;

  constructor(shared: Shared, spec: QueueSpec, backing: Backing) {
    super(shared, spec, backing);
    this.#shared = shared;
    this.#spec = spec;
  }

  override async counts(flush = false): Promise<QueueCounts> {
    const counts = await super.counts();
    if (flush) await inTime(this.#shared.clock, FLUSH_TIMEOUT_MS, this.#flush());
    return counts;
  }

  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    if (!refusesWhenFull(this.#spec.rules)) return this.backing.enqueue(message, sink, token);
    this.#waiting.push({ message, sink, token });
    this.#waitingBytes += ITEM_BYTES + message.body.length;
    this.#turn ??= this.#admit();
    return this.#waitingBytes > MAX_WAITING_BYTES ? this.#turn : undefined;
  }

  async #flush(): Promise<void> {
    await Promise.all([this.#turn, this.backing.flush()]);
    await this.backing.letters.settled();
  }

  /** Never rejects. */
  async #admit(): Promise<void> {
    const isKnown = await this.settled().then(
      () => true,
      () => false,
    );
    const { maxLength, maxBytes } = this.#spec.rules;
    let { count, bytes } = this.ready;
    const stored: Promise<void>[] = [];
    const overflowed: Message[] = [];
    const applicants = this.#waiting;
    let at = 0;
    for (const applicant of applicants) {
      const { message, sink, token } = applicant;
      const fits = count < maxLength && bytes + message.body.length <= maxBytes;
      // consumers may take at once what this turn has let in
      if (!fits && stored.length > 0) break;
      at++;
      this.#waitingBytes -= ITEM_BYTES + message.body.length;
      if (!isKnown) sink.published(token, 'refused');
      else if (!fits) {
        sink.published(token, 'refused');
        if (this.#spec.rules.overflow === 'reject-publish-dlx') overflowed.push(message);
      } else {
        count++;
        bytes += message.body.length;
        stored.push(this.#store(applicant));
      }
    }
    this.#waiting = applicants.slice(at);
    await Promise.all([...stored, this.#shared.budget.run(this.#deadLetter(overflowed))]);
    this.#turn = this.#waiting.length > 0 ? this.#admit() : undefined;
  }

  #store({ message, sink, token }: Applicant): Promise<void> {
    return new Promise((resolve) => {
      const published: PublishSink['published'] = (_, outcome) => {
        sink.published(token, outcome);
        resolve();
      };
      void this.backing.enqueue(message, { published }, token);
    });
  }

  /** A refused letter is not held, since its publisher has got a nack. Never throws. */
  *#deadLetter(messages: readonly Message[]): Steps {
    const { surroundings, clock, logger } = this.#shared;
    for (const message of messages) {
      try {
        const letter = yield* deadLetterOf(message, 'maxlen', this.#spec, surroundings, clock.wall());
        if (letter !== undefined) yield* enqueueLetter(letter.message, letter.targets, this.backing.letters);
      } catch (err) {
        if (isRefusal(err)) this.#shared.losses.letterRefused(this.#spec.identity, err, true);
        else logger.error({ err, queue: this.#spec.identity.name }, 'a dead letter could not be routed');
      }
      yield;
    }
  }
}
