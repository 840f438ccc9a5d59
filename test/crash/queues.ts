import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import { STUCK_MS, settled } from './settled.ts';

export const QUEUED_TOPICS = { source: 'queued', dead: 'queued.dead' } as const;
const { source: SOURCE, dead: DEAD } = QUEUED_TOPICS;
const QUEUE = 'queues/crash';
const SHARDS = 2;
const KEYS = 40;
const CONSUMERS = 3;
const MAX_DELIVERIES = 3;
const PAUSE_MS = 50;
/** `abandon`: the consumer never settles the message. */
const OUTCOMES = ['accept', 'accept', 'accept', 'accept', 'release', 'release', 'reject', 'abandon'] as const;

interface Stored {
  readonly shard: number;
  readonly offset: number;
  readonly key: string;
  readonly value: string;
  readonly headers?: readonly { readonly key: string; readonly value: string }[];
}

interface Delivery extends Stored {
  readonly deliveries: number;
  readonly receipt: string;
}

interface Fate {
  readonly deliveries: Set<number>;
  /** The delivery whose settlement was acknowledged, and its outcome. */
  ended?: { readonly delivery: number; readonly outcome: 'accept' | 'reject' };
  /** The answer to an `accept` was lost. */
  mayBeAccepted?: boolean;
}

type Letters = { readonly letters: readonly { readonly id: string }[] };

/**
 * A queue ordered by key, with consumers that accept, release, reject and abandon messages, and an operator that
 * retries and drops dead letters. Each message must be accepted or dead-lettered exactly once. None may be delivered
 * after it is settled or before an older one with its key is done, and a retried dead letter must be published once.
 */
export class QueueLoad {
  readonly violations: { readonly anomaly: string; readonly detail: string }[] = [];
  readonly counts = { acknowledged: 0, delivered: 0, accepted: 0, letters: 0, retried: 0, dropped: 0, unanswered: 0 };
  /** Called for each request; in a cluster it returns a different node each time. */
  readonly #port: () => number;
  readonly #random: Random;
  readonly #acknowledged = new Set<string>();
  /** Keyed by `shard:offset`, as are dead letters. */
  readonly #fates = new Map<string, Fate>();
  readonly #handled = new Map<string, 'retry' | 'drop'>();
  /** The highest offset that consumers have received for each key. */
  readonly #newest = new Map<string, number>();
  #phase: 'running' | 'draining' | 'over' = 'running';
  #writers: Promise<unknown> = Promise.resolve();
  #consumers: Promise<unknown> = Promise.resolve();

  constructor(port: () => number, random: Random) {
    this.#port = port;
    this.#random = random;
  }

  /** Call before the first kill. */
  async begin(signal: AbortSignal): Promise<void> {
    const settings = { shards: SHARDS, deadLetterTopic: DEAD, maxDeliveries: MAX_DELIVERIES };
    await this.#must('POST', 'topics', { name: DEAD, settings: { shards: SHARDS } });
    await this.#must('POST', 'topics', { name: SOURCE, settings });
    await this.#must('PATCH', QUEUE, { from: 'earliest', order: 'key', visibilityMs: 500 });
    signal.addEventListener('abort', () => {
      this.#phase = 'over';
    });
    const watched = (work: Promise<void>) => work.catch((error: unknown) => this.#found('queue-failed', `${error}`));
    this.#writers = Promise.all([this.#publish(), this.#operate()].map(watched));
    this.#consumers = Promise.all(Array.from({ length: CONSUMERS }, () => watched(this.#consume())));
  }

  /**
   * Call after the last kill. Waits until the queue is empty, and compares both topics with the responses that clients
   * got.
   */
  async finish(): Promise<void> {
    this.#phase = 'draining';
    await this.#writers;
    let backlog = Number.POSITIVE_INFINITY;
    const looking = (async () => {
      for (; backlog !== 0 && this.#phase === 'draining'; await sleep(PAUSE_MS)) backlog = await this.#backlog();
    })();
    const isEmpty = await settled(
      () => backlog === 0,
      () => this.counts.delivered,
    );
    this.#phase = 'over';
    await Promise.all([looking, this.#consumers]);
    if (!isEmpty) return this.#found('queue-stranded', `no delivery in ${STUCK_MS} ms with a backlog of ${backlog}`);
    // the last dead letters become readable shortly after their messages are settled
    const until = performance.now() + STUCK_MS;
    let found = await this.#compare();
    while (found.length > 0 && performance.now() < until) found = await sleep(500).then(() => this.#compare());
    for (const [anomaly, detail] of found.slice(0, 20)) this.#found(anomaly, detail);
  }

  async #publish(): Promise<void> {
    for (let sent = 0; this.#phase === 'running'; await sleep(PAUSE_MS)) {
      const records = [1, 2, 3].map(() => ({ key: `k${Math.floor(this.#random.next() * KEYS)}`, value: `m${sent++}` }));
      if ((await this.#ask('POST', `topics/${SOURCE}/records`, { records })) === undefined) continue;
      for (const { value } of records) this.#acknowledged.add(value);
      this.counts.acknowledged += records.length;
    }
  }

  async #consume(): Promise<void> {
    while (!this.#isOver()) {
      const before = new Map(this.#newest);
      const wish = { topic: SOURCE, max: 8, waitMs: 200 };
      const { messages = [] } = (await this.#ask<{ messages: Delivery[] }>('POST', `${QUEUE}/receive`, wish)) ?? {};
      for (const message of messages) this.#delivered(message, before);
      await Promise.all(messages.map((message) => this.#settle(message)));
    }
  }

  /** Responses can overtake each other, so ordering is checked only against what was known `before` the request. */
  #delivered(message: Delivery, before: ReadonlyMap<string, number>): void {
    const { key, offset, deliveries } = message;
    const fate = this.#fateOf(message);
    const what = `${placeOf(message)}, delivery ${deliveries}`;
    this.counts.delivered++;
    if (fate.deliveries.has(deliveries) || deliveries > MAX_DELIVERIES) this.#found('queue-miscounted', what);
    fate.deliveries.add(deliveries);
    if (deliveries > (fate.ended?.delivery ?? deliveries)) this.#found('queue-repeated', what);
    if (offset < (before.get(key) ?? 0)) this.#found('queue-reordered', `${what} came after ${before.get(key)}`);
    this.#newest.set(key, Math.max(offset, this.#newest.get(key) ?? 0));
  }

  async #settle(message: Delivery): Promise<void> {
    const { key, offset, deliveries: delivery, receipt } = message;
    const outcome = OUTCOMES[Math.floor(this.#random.next() * OUTCOMES.length)] ?? 'accept';
    if (outcome === 'abandon') return;
    await sleep(this.#random.next() * 20);
    const fate = this.#fateOf(message);
    const newest = this.#newest.get(key) ?? 0;
    const answer = await this.#ask<{ notHeld: string[] }>('POST', `${QUEUE}/settle`, { receipts: [receipt], outcome });
    if (answer === undefined && outcome === 'accept') fate.mayBeAccepted = true;
    if (answer === undefined || answer.notHeld.length > 0) return;
    if (offset < newest) this.#found('queue-reordered', `${placeOf(message)} was still held when ${newest} came`);
    if (outcome === 'release') return;
    if (fate.ended !== undefined || Math.max(...fate.deliveries) > delivery)
      this.#found('queue-repeated', `${placeOf(message)} was ended in delivery ${delivery}, and came again`);
    fate.ended = { delivery, outcome };
    if (outcome === 'accept') this.counts.accepted++;
  }

  /** Sends each action twice concurrently, and repeats it until it is answered. */
  async #operate(): Promise<void> {
    for (; this.#phase === 'running'; await sleep(PAUSE_MS)) {
      const ids = (await this.#ask<Letters>('GET', `dead-letters/${DEAD}?limit=5`))?.letters.map(({ id }) => id) ?? [];
      if (ids.length === 0) continue;
      const action = this.#random.next() < 0.7 ? 'retry' : 'drop';
      for (const id of ids) {
        if (this.#handled.has(id)) this.#found('letter-back', `${id} is listed after its ${this.#handled.get(id)}`);
        this.#handled.set(id, action);
      }
      const say = () => this.#ask('POST', `dead-letters/${DEAD}/${action}`, { ids });
      while ((await Promise.all([say(), say()])).includes(undefined)) if (this.#isOver()) return;
      this.counts[action === 'retry' ? 'retried' : 'dropped'] += ids.length;
    }
  }

  async #backlog(): Promise<number> {
    const { positions = [] } = (await this.#ask<{ positions: { backlog?: number }[] }>('GET', QUEUE)) ?? {};
    return positions.length < SHARDS ? Number.NaN : positions.reduce((sum, { backlog = 1 }) => sum + backlog, 0);
  }

  async #compare(): Promise<[anomaly: string, detail: string][]> {
    const found: [string, string][] = [];
    const [messages, letters] = await Promise.all([this.#records(SOURCE), this.#records(DEAD)]);
    this.counts.letters = letters.length;
    const lettersOf = Map.groupBy(letters, (letter) => `${history(letter, 'shard')}:${history(letter, 'offset')}`);
    for (const message of messages) {
      const { ended, mayBeAccepted } = this.#fateOf(message);
      const own = lettersOf.get(placeOf(message)) ?? [];
      const what = `${placeOf(message)} (${ended?.outcome ?? 'not ended'}) has ${own.length} letters`;
      if (own.length > (ended?.outcome === 'accept' ? 0 : 1)) found.push(['letter-doubled', what]);
      if (own.length === 0 && (ended === undefined ? !mayBeAccepted : ended.outcome === 'reject'))
        found.push(['queue-lost', what]);
      if (own.some(({ key, value }) => key !== message.key || value !== message.value))
        found.push(['letter-changed', what]);
    }
    const lifeOf = (record: Stored, more = 0): string => `${record.value}/${history(record, 'retries') + more}`;
    const lives = Map.groupBy(messages, (message) => lifeOf(message));
    for (const value of this.#acknowledged)
      if (lives.get(`${value}/0`)?.length !== 1) found.push(['queue-lost', `${value} is not in its topic once`]);
    for (const letter of letters) {
      const action = this.#handled.get(placeOf(letter));
      const times = lives.get(lifeOf(letter, 1))?.length ?? 0;
      if (times !== (action === 'retry' ? 1 : 0))
        found.push(['retry-not-once', `${placeOf(letter)} (${action ?? 'untouched'}) was published ${times} times`]);
    }
    return found;
  }

  async #records(topic: string): Promise<Stored[]> {
    const records: Stored[] = [];
    for (let shard = 0; shard < SHARDS; shard++)
      for (let from = 0; ; ) {
        const text = await this.#must('GET', `topics/${topic}/records?shard=${shard}&from=${from}&limit=1000`);
        const page: Stored[] = text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
        const last = page.at(-1);
        if (last === undefined) break;
        records.push(...page);
        from = last.offset + 1;
      }
    return records;
  }

  /** Returns undefined if the outcome is unknown. @throws a refusal that no kill explains */
  async #ask<Answer>(method: string, path: string, body?: object): Promise<Answer | undefined> {
    const answer = await this.#send(method, path, body).catch(() => undefined);
    if (answer !== undefined && answer.status < 300) return JSON.parse(answer.text);
    if (answer !== undefined && answer.status <= 500) throw new Error(`${method} ${path}: ${answer.text}`);
    this.counts.unanswered++;
    await sleep(PAUSE_MS);
    return undefined;
  }

  async #must(method: string, path: string, body?: object): Promise<string> {
    const { status, text } = await this.#send(method, path, body);
    if (status >= 300) throw new Error(`${method} ${path}: ${text}`);
    return text;
  }

  async #send(method: string, path: string, body?: object): Promise<{ status: number; text: string }> {
    const answer = await fetch(`http://127.0.0.1:${this.#port()}/api/v1/${path}`, {
      method,
      signal: AbortSignal.timeout(STUCK_MS),
      ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
    });
    return { status: answer.status, text: await answer.text() };
  }

  #isOver(): boolean {
    return this.#phase === 'over';
  }

  #fateOf(message: Stored): Fate {
    const fate = this.#fates.get(placeOf(message)) ?? { deliveries: new Set() };
    this.#fates.set(placeOf(message), fate);
    return fate;
  }

  #found(anomaly: string, detail: string): void {
    this.violations.push({ anomaly, detail });
  }
}

function placeOf({ shard, offset }: Stored): string {
  return `${shard}:${offset}`;
}

function history({ headers }: Stored, name: string): number {
  return Number(headers?.find(({ key }) => key === `robust.dead.${name}`)?.value ?? 0);
}
