import { setTimeout as sleep } from 'node:timers/promises';
import { bursts } from './bursts.ts';
import type { Tally } from './tally.ts';

const BODY_BYTES = 200;
/** On a busy machine a cluster may refuse requests for a while. An outage longer than this is an error. */
const TIMEOUT_MS = 60_000;

/** Messages whose values begin with the numbers from 0 to `count - 1`. */
export interface Written {
  readonly topic: string;
  /** An SQL condition that selects them in the topic's table. */
  readonly where: string;
  readonly count: number;
  /** The numbers that were not acknowledged, and so may be missing. */
  readonly unacknowledged?: readonly number[];
  /** The client resends after a lost connection, so the log may have a number at two offsets. */
  readonly mayRepeat?: boolean;
}

/** Sends each number once, and checks that a consumer receives all that were acknowledged. */
export class Sequence {
  readonly #topic: string;
  readonly #tally: Tally;
  readonly #unread = new Set<number>();
  readonly #unacknowledged: number[] = [];
  #count = 0;

  constructor(topic: string, tally: Tally) {
    this.#topic = topic;
    this.#tally = tally;
  }

  get written(): Written[] {
    return [{ topic: this.#topic, where: 'true', count: this.#count, unacknowledged: this.#unacknowledged }];
  }

  /** Sends until `signal` aborts, then waits until everything is read. */
  async run(perSecond: number, signal: AbortSignal, send: (bodies: string[]) => Promise<unknown>): Promise<void> {
    let acknowledgedAt = performance.now();
    for await (const length of bursts(perSecond, signal)) {
      const numbers = Array.from({ length }, () => this.#count++);
      for (const number of numbers) this.#unread.add(number);
      try {
        await send(numbers.map(bodyOf));
        acknowledgedAt = performance.now();
        this.#tally.counted(`${this.#topic} written`, length);
      } catch (error) {
        for (const number of numbers) this.#unread.delete(number);
        this.#unacknowledged.push(...numbers);
        this.#tally.counted(`${this.#topic} unacknowledged`, length);
        if (performance.now() - acknowledgedAt < TIMEOUT_MS) continue;
        this.#tally.failed(`${this.#topic} send (the producer stops)`, error);
        break;
      }
    }
    const end = performance.now() + TIMEOUT_MS;
    while (this.#unread.size > 0 && performance.now() < end) await sleep(100);
    this.#tally.lost(this.#topic, this.#unread.size);
  }

  received(body: string): void {
    const number = Number.parseInt(body, 10);
    if (body !== bodyOf(number) || number >= this.#count) this.#tally.failed(this.#topic, `unexpected body: ${body}`);
    else this.#tally.counted(`${this.#topic} ${this.#unread.delete(number) ? 'read' : 'repeated'}`, 1);
  }
}

function bodyOf(number: number): string {
  return `${number} `.padEnd(BODY_BYTES, '.');
}
