import { Condition, errorMessage, sleep, trustedTime } from '@robustmq/core/internal/runtime';
import type { Publish } from '../../codec/packet/publish.ts';
import type { ShardOffset } from '../../fanout/shared-group.ts';
import { toPublish } from '../../session/message-packets.ts';
import { shardAt } from '../../session/persistent-session.ts';
import { type Answer, type OutgoingMessage, textOf } from '../outgoing/message.ts';
import type { HoldOptions } from './options.ts';
import type { HeldQueue } from './queues.ts';
import type { HeldMessage } from './records.ts';

/** Stretches the delay between attempts when many names are held. */
const RETRY_MS_PER_NAME = 1;
/** Stretches the pause after a refusal that ended the connection, if connections exchange the retained messages. */
const COSTLY_PAUSE_FACTOR = 20;

export interface RetryEvents {
  send(packet: Publish): void;
  queuesChanged(): void;
  /** Whether a message from before the held ones with this name is still in the window. */
  hasAhead(name: string): boolean;
  /** False if the next connection would exchange the retained messages again. */
  isCheapToReconnect(): boolean;
}

/**
 * Retries the held messages on one connection: the oldest of each name, and the rest once that is accepted. Their
 * packet ids belong to the local session, which completes a QoS 2 exchange after a crash.
 */
export class HeldRetries {
  readonly #options: HoldOptions;
  readonly #events: RetryEvents;
  readonly #answered = new Condition();
  /** The settlements for the next append. */
  #unwritten: { readonly all: HeldMessage[]; readonly written: Promise<void> } | undefined;
  #written: Promise<void> = Promise.resolve();
  readonly #caughtUp = new WeakSet<HeldQueue>();

  constructor(options: HoldOptions, events: RetryEvents) {
    this.#options = options;
    this.#events = events;
  }

  /** Runs until the connection ends. */
  async run(): Promise<void> {
    const { signal, local, held, retryMs, report } = this.#options;
    // until the session has read the messages that it resends, their names are unknown
    const isReading = (): boolean =>
      [...local.session.outbox.inFlight()].some(
        ({ shard, state, packetId }) => held.isIn(shard) && state === 'sent' && !local.retried.has(packetId),
      );
    while (isReading() && !signal.aborted) await sleep(this.#options, retryMs);
    while (!signal.aborted) {
      try {
        const due = this.#due();
        await this.#retry(due);
        await held.trim();
        if (due.some(({ answer }) => answer === 'accepted')) continue;
      } catch (error) {
        if (signal.aborted) return;
        report(`held messages cannot be read now: ${errorMessage(error)}`);
        await held.load().catch(() => {}); // the topic may have been deleted
      }
      this.#events.queuesChanged();
      await sleep(this.#options, retryMs);
    }
  }

  /** Whether an earlier message of its queue was refused. */
  isBlocked({ key, offset }: HeldMessage): boolean {
    const queue = this.#options.held.queues.holding(key, offset);
    return typeof queue?.answer === 'object' && offset > queue.from;
  }

  /** Whether this packet id is a retry, and the previous one of its name has ended the connection. */
  hasClosed(packetId: number): boolean {
    const one = this.#options.local.retried.get(packetId);
    const last = one && this.#options.held.queues.holding(one.key, one.offset)?.answer;
    return typeof last === 'object' && last.answer === 'closed';
  }

  /** The other broker has ended the connection on a refusal, so each attempt interrupts all names. */
  pause(): void {
    this.#options.held.queues.closedAt = this.#options.clock.monotonic();
  }

  /** Ends an attempt. Calls `free` once that is stored, which is at once if the message stays held. */
  end({ original: { packetId }, state, refusal }: OutgoingMessage, free: () => void): void {
    const { local, signal } = this.#options;
    const one = local.retried.get(packetId);
    if (one === undefined) return;
    this.#note(one, state === 'holding' ? refusal?.answer : 'accepted');
    const ended = (): void => {
      free();
      local.retried.delete(packetId);
      this.#answered.notifyAll();
    };
    if (state !== 'holding') void this.#store(one).then(() => signal.aborted || ended());
    else ended();
  }

  placeOf({ source }: HeldMessage): ShardOffset | undefined {
    const shard = source && shardAt(this.#options.storage, source);
    return source && shard && { shard, offset: source[2] };
  }

  /** If refusals end the connection, the names take turns. */
  #due(): HeldQueue[] {
    const [{ queues }, { clock, retryMs }] = [this.#options.held, this.#options];
    const now = clock.monotonic();
    const due = queues.all().filter(({ retryAt = 0 }) => retryAt <= now);
    if (queues.closedAt === undefined) return due;
    const open = due.filter(({ answer }) => answer === 'accepted');
    if (now < queues.closedAt + retryMs * (this.#events.isCheapToReconnect() ? 1 : COSTLY_PAUSE_FACTOR)) return open;
    if (queues.size === 0) queues.closedAt = undefined;
    const [next] = due
      .filter(({ answer }) => answer !== 'accepted')
      .sort((a, b) => (a.retryAt ?? 0) - (b.retryAt ?? 0));
    return next === undefined ? open : [...open, next];
  }

  /** Reads the log once for all these queues, and skips the parts that only refused ones need. */
  async #retry(due: HeldQueue[]): Promise<void> {
    const { held, signal } = this.#options;
    const { end } = held;
    const ahead = due.toSorted((a, b) => b.from - a.from);
    const active = new Set<HeldQueue | undefined>();
    for (let from = ahead.at(-1)?.from ?? end; from < end;) {
      const { held: found, next } = await held.read(from, end);
      signal.throwIfAborted();
      while ((ahead.at(-1)?.from ?? end) < next) active.add(ahead.pop());
      const byQueue = Map.groupBy(found, ({ key, offset }) => held.queues.holding(key, offset));
      const attempts = [...byQueue].map(async ([queue, messages]) => {
        if (queue !== undefined && active.has(queue) && !(await this.#advance(queue, messages))) active.delete(queue);
      });
      await Promise.allSettled(attempts);
      await Promise.all(attempts);
      signal.throwIfAborted();
      this.#events.queuesChanged();
      from = active.size > 0 ? next : (ahead.at(-1)?.from ?? end);
    }
    for (const queue of active) if (queue !== undefined && queue.last < end) held.queues.remove(queue);
  }

  /** Passes on the queue's oldest messages. @returns whether to continue with later ones */
  async #advance(queue: HeldQueue, messages: HeldMessage[]): Promise<boolean> {
    const { clock, holdMs, retryMs, signal } = this.#options;
    for (let [first] = messages; first !== undefined; [first] = messages) {
      signal.throwIfAborted();
      if (this.#hasEarlier(queue, first.message.topic)) {
        Object.assign(queue, { answer: undefined, retryAt: clock.monotonic() + retryMs });
        return false;
      }
      queue.from = first.offset;
      // only a refusal ends the time, so that an outage of the other broker does not
      const refusal = typeof queue.answer === 'object' ? queue.answer : undefined;
      const inTime = refusal ? messages.findIndex(({ message }) => message.timestamp > refusal.at - holdMs) : 0;
      if (refusal === undefined || inTime === 0) {
        await this.#send(messages.splice(0, queue.answer === 'accepted' ? Infinity : 1));
        if (queue.answer !== 'accepted') return false;
        continue;
      }
      // a connection that ends says nothing about the later messages
      const late = messages.splice(0, refusal.answer === 'closed' ? 1 : inTime < 0 ? Infinity : inTime);
      await Promise.all(late.map((one) => this.#giveUp(one, textOf(refusal.answer))));
      if (refusal.answer === 'closed') queue.answer = undefined;
    }
    return queue.count > 0;
  }

  /** Whether a message that goes before the queue's next one has stayed in the window, or has yet to return to it. */
  #hasEarlier(queue: HeldQueue, name: string): boolean {
    const { local } = this.#options;
    if (this.#events.hasAhead(name) || [...local.retried.values()].some(({ key }) => key === queue.key)) return true;
    if (queue.source === undefined || this.#caughtUp.has(queue)) return false;
    // after a restart, the local session reads its unanswered messages of QoS 1 from the log again
    const [id, index, offset] = queue.source;
    if (local.positions().next.some((place) => place[0] === id && place[1] === index && place[2] < offset)) return true;
    this.#caughtUp.add(queue);
    return false;
  }

  async #giveUp(one: HeldMessage, why: string): Promise<void> {
    const { deadLetters, counters, local } = this.#options;
    const { message } = one;
    await deadLetters.keep({ direction: 'out', message, why, place: this.placeOf(one) }, local);
    if (local.hasEnded) return;
    counters.drop('out', 'refused', message.topic, why);
    await this.#store(one);
  }

  /** Resolves when each is settled or put back. */
  async #send(messages: readonly HeldMessage[]): Promise<void> {
    const { clock, local, held, signal, counters } = this.#options;
    const { shard } = held;
    const retains = await Promise.all(messages.map((one) => held.keepsRetainFlag(one, local.retained)));
    signal.throwIfAborted();
    const reserved = messages.map(async (one, at) => {
      const { message } = one;
      const outbound = { message, qos: message.qos, retain: retains[at] === true, identifiers: [] };
      const packet = toPublish(outbound, 0, 5, trustedTime(clock));
      if (packet !== undefined && local.mayRead(message.topic))
        return [{ ...packet, packetId: await local.reserve(one, shard) }];
      this.#note(one, 'accepted');
      if (packet === undefined) local.messageExpired();
      else counters.drop('out', 'no_rule', message.topic, 'a topic has its name now');
      await this.#store(one);
      return [];
    });
    const packets = (await Promise.all(reserved)).flat();
    signal.throwIfAborted();
    for (const packet of packets) this.#events.send(packet);
    await this.#answered.until(() => !packets.some(({ packetId }) => local.retried.has(packetId)));
  }

  #note(one: HeldMessage, answer: Answer | 'accepted' | undefined): void {
    const { clock, held, retryMs, maxRetryMs } = this.#options;
    const queue = held.queues.holding(one.key, one.offset);
    if (queue === undefined || answer === undefined || this.isBlocked(one)) return;
    const delayMs = typeof queue.answer === 'object' ? Math.min(2 * queue.answer.delayMs, maxRetryMs) : retryMs;
    const isAccepted = answer === 'accepted';
    queue.answer = isAccepted ? answer : { at: trustedTime(clock), answer, delayMs };
    queue.retryAt = isAccepted ? 0 : clock.monotonic() + Math.max(delayMs, held.queues.size * RETRY_MS_PER_NAME);
  }

  /** Resolves when the settlement is durable, or the connection has ended. */
  #store(one: HeldMessage): Promise<void> {
    if (this.#unwritten === undefined) {
      const all: HeldMessage[] = [];
      this.#written = this.#written.then(() => this.#write(all));
      this.#unwritten = { all, written: this.#written };
    }
    this.#unwritten.all.push(one);
    return this.#unwritten.written;
  }

  async #write(all: readonly HeldMessage[]): Promise<void> {
    const { held, signal, retryMs, report } = this.#options;
    this.#unwritten = undefined;
    const settled = all.map(({ key, offset }) => [key, offset, held.queues.holding(key, offset)?.from ?? 0] as const);
    while (!signal.aborted)
      try {
        return await held.settle(settled);
      } catch (error) {
        report(`the delivery of a held message cannot be stored: ${errorMessage(error)}`);
        await sleep(this.#options, retryMs);
      }
  }
}
