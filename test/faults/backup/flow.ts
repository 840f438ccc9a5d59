import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { inTime, until } from '../../support/wait.ts';
import type { Site } from './site.ts';

const SEND_PAUSE_MS = 400;
const RECONNECT_MS = 3000;
/** Consumers stay this far behind, so that each cut finds messages that are delivered and not acknowledged. */
const CONSUMER_LAG_MS = 6000;
/** A cut takes up to this long. */
const CUT_MS = 2000;

/** One run of a producer and a consumer, from their start until they are killed. */
export interface Session {
  readonly site: Site;
  readonly topic: string;
  readonly restores: number;
  /** The consumer acknowledges the value after this resolves. It never resolves once the session is killed. */
  process(value: string): Promise<void>;
  /** Calls `step` again and again in the background. */
  repeat(step: () => Promise<void>): void;
  /** Reconnects, because an overloaded node disconnects its clients. A failed assertion also fails the suite. */
  fail(error: unknown): void;
  onKill(close: () => unknown): void;
}

/** Resolves when the value is acknowledged. */
type Send = (value: string) => Promise<unknown>;
export type Clients = (session: Session) => Promise<Send>;

export interface FlowOptions {
  readonly topic: string;
  readonly clients: Clients;
  /** Absent for an AMQP queue, which creates its topic and deletes the records that are processed. */
  readonly settings?: { readonly engine?: string; readonly [name: string]: unknown };
}

export interface Disaster {
  readonly killedAt: number;
  readonly cutAt: number;
  /** Everything that happened before this time must be restored. */
  readonly promisedAt: number;
}

/** The producer and the consumer of one topic, and what the cluster has told them. */
export class Flow {
  readonly options: FlowOptions;
  isPaused = false;
  readonly #site: Site;
  readonly #sentAt = new Map<string, number>();
  /** Without the values that a disaster has lost. */
  readonly #acknowledgedAt = new Map<string, number>();
  readonly #processedAt = new Map<string, number>();
  readonly #errors: unknown[] = [];
  readonly #repeated: string[] = [];
  #promisedAt = 0;
  #restored: readonly string[] = [];
  #sending: Promise<unknown> | undefined;
  #reconnect: NodeJS.Timeout | undefined;
  #abort = new AbortController();

  constructor(site: Site, options: FlowOptions) {
    this.#site = site;
    this.options = options;
  }

  /** Resolves after the first acknowledgement. */
  async start(restores: number): Promise<string> {
    const { size } = this.#acknowledgedAt;
    this.#connect(restores);
    await until('an acknowledgement', () => this.#acknowledgedAt.size > size || `${this.#errors}`);
    return 'running';
  }

  kill(): void {
    clearTimeout(this.#reconnect);
    this.#abort.abort();
  }

  /** Runs before the clients restart. */
  async checkRestored({ killedAt, cutAt, promisedAt }: Disaster): Promise<string> {
    const { topic, settings } = this.options;
    // the restored cluster cannot know of these acknowledgements, so a value that does not come again was skipped
    for (const [value, at] of this.#processedAt) if (at > cutAt + CUT_MS) this.#processedAt.delete(value);
    this.#promisedAt = promisedAt;
    this.#restored = await this.#site.read(topic);
    const acknowledged = [...this.#acknowledgedAt];
    const lost = this.#missingFrom(this.#restored);
    for (const [value] of lost) this.#acknowledgedAt.delete(value);
    const [, oldestAt = killedAt] = lost[0] ?? [];
    const summary = `lost ${lost.length} of ${acknowledged.length}, the oldest ${(killedAt - oldestAt) / 1000} s old`;
    assert(
      acknowledged.some(([, at]) => at < promisedAt),
      'the load was too short',
    );
    assert(settings?.engine === 'lake' ? lost.length === 0 : oldestAt >= promisedAt, summary);
    return summary;
  }

  /** Runs while the producer is paused. */
  async checkConsumed(): Promise<string> {
    await inTime('the last acknowledgement', Promise.resolve(this.#sending));
    assert.deepEqual(this.#errors.splice(0), []);
    const log = await this.#site.read(this.options.topic);
    const expected = [...new Set([...this.#restored, ...log, ...this.#acknowledgedAt.keys()])];
    await until('the consumer', () => {
      const skipped = expected.filter((value) => !this.#processedAt.has(value));
      return skipped.length === 0 || `${skipped.length} not delivered: ${skipped}; errors: ${this.#errors}`;
    });
    assert.deepEqual(this.#missingFrom(log), [], 'acknowledged values are not in the log');
    assert.equal(new Set(log).size, log.length, 'the log has duplicates');
    assert.equal(this.#repeated.splice(0).join(), '', "the consumer's position was not restored");
    assert.deepEqual(this.#errors.splice(0), []);
    return `consumed all ${expected.length}`;
  }

  #missingFrom(log: readonly string[]): [value: string, acknowledgedAt: number][] {
    const found = new Set([...log, ...(this.options.settings ? [] : this.#processedAt.keys())]);
    return [...this.#acknowledgedAt].filter(([value]) => !found.has(value));
  }

  #connect(restores: number): void {
    const session = this.#newSession(restores);
    const sendNext = async (send: Send): Promise<void> => {
      const { size } = this.#sentAt;
      const value = `${session.topic}-${size} word-${size % 7}`;
      this.#sentAt.set(value, Date.now());
      await send(value);
      this.#acknowledgedAt.set(value, Date.now());
    };
    const produce = (send: Send): void =>
      session.repeat(async () => {
        this.#sending = this.isPaused ? undefined : sendNext(send).catch(session.fail);
        await this.#sending;
        await sleep(SEND_PAUSE_MS);
      });
    this.options.clients(session).then(produce, session.fail);
  }

  #newSession(restores: number): Session {
    this.#abort = new AbortController();
    const { signal } = this.#abort;
    const fail = (error: unknown): void => {
      if (signal.aborted) return;
      if (error instanceof assert.AssertionError) this.#errors.push(error);
      console.log(`the clients of ${this.options.topic} reconnect: ${error}`);
      this.kill();
      this.#reconnect = setTimeout(() => this.#connect(restores), RECONNECT_MS);
    };
    const loop = async (step: () => Promise<void>): Promise<void> => {
      while (!signal.aborted) await step();
    };
    return {
      site: this.#site,
      topic: this.options.topic,
      restores,
      fail,
      repeat: (step) => void loop(step).catch(fail),
      onKill: (close) => signal.addEventListener('abort', () => Promise.resolve().then(close).catch(fail)),
      process: async (value) => {
        if (!this.#sentAt.has(value)) this.#errors.push(`${value} was never sent`);
        await sleep(Math.max(0, (this.#sentAt.get(value) ?? 0) + CONSUMER_LAG_MS - Date.now()));
        if (signal.aborted) await new Promise(() => {});
        if ((this.#processedAt.get(value) ?? Date.now()) < this.#promisedAt) this.#repeated.push(value);
        this.#processedAt.set(value, Date.now());
      },
    };
  }
}
