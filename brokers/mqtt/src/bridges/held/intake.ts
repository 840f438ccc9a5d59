import { sleep, trustedTime } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal';
import type { Publish } from '../../codec/packet/publish.ts';
import { toMessage } from '../../session/message-packets.ts';
import type { Refused } from '../dead-letters.ts';
import { MAX_WINDOW } from '../settings.ts';
import { type HoldOptions, NOT_AUTHORIZED } from './options.ts';

/** This many messages may wait in memory for a queue that is being sent. Otherwise a busy name would never leave it. */
const MAX_WAITING = MAX_WINDOW / 2;

export interface IntakeEvents {
  /** These messages are to be sent after all, before any later ones. */
  returned(packets: readonly Publish[]): void;
  tooLarge(packet: Publish): void;
}

/** Moves messages from the local session to the log of held messages. The session keeps each until it is stored. */
export class HeldIntake {
  readonly #options: HoldOptions;
  readonly #events: IntakeEvents;
  /** In order, with whether the other broker refused the message itself. */
  readonly #waiting = new Map<Publish, boolean>();
  #isWriting = false;

  constructor(options: HoldOptions, events: IntakeEvents) {
    this.#options = options;
    this.#events = events;
  }

  get size(): number {
    return this.#waiting.size;
  }

  /** Whether a new message with this name has to wait for earlier ones. */
  holds(name: string): boolean {
    if (this.#options.held.queues.of(name) !== undefined) return true;
    return this.size > 0 && [...this.#waiting.keys()].some(({ topic }) => topic === name);
  }

  add(packet: Publish, isRefused: boolean): void {
    this.#waiting.set(packet, isRefused);
    this.flush();
  }

  /** Also call it when a queue has changed. */
  flush(): void {
    if (this.#isWriting) return;
    this.#isWriting = true;
    queueMicrotask(() => void this.#writeAll());
  }

  async #writeAll(): Promise<void> {
    const { signal, held } = this.#options;
    while (!signal.aborted) {
      const all = [...this.#waiting.keys()];
      const refused = new Set(all.filter((packet) => this.#waiting.get(packet)).map(({ topic }) => topic));
      const groups = Map.groupBy(all, ({ topic }) => {
        const queue = held.queues.of(topic);
        if (queue === undefined) return refused.has(topic) ? 'due' : 'free';
        return queue.answer === 'accepted' && all.length < MAX_WAITING ? 'waiting' : 'due';
      });
      const [free = [], due = []] = [groups.get('free'), groups.get('due')];
      if (free.length + due.length === 0) break;
      for (const packet of free) this.#waiting.delete(packet);
      if (free.length > 0) this.#events.returned(free);
      if (due.length > 0) await this.#write(due);
    }
    this.#isWriting = false;
  }

  async #write(packets: readonly Publish[]): Promise<void> {
    const { clock, local, held, retryMs, report } = this.#options;
    const entries = new Map<Refused, Publish>();
    for (const packet of packets) {
      const message = toMessage(packet, packet.topic, trustedTime(clock));
      entries.set({ direction: 'out', message, why: NOT_AUTHORIZED, place: local.placeOf(packet.packetId) }, packet);
    }
    try {
      const tooLarge = await held.hold([...entries.keys()]);
      for (const [entry, packet] of entries) {
        this.#waiting.delete(packet);
        if (tooLarge.includes(entry)) this.#events.tooLarge(packet);
        else local.finish(packet.packetId);
      }
    } catch (error) {
      report(`a refused message cannot be stored: ${errorMessage(error)}`);
      await sleep(this.#options, retryMs);
      // the append may have succeeded, and the permission may return before the storage does
      await held.load().catch(() => {});
      for (const packet of this.#waiting.keys()) this.#waiting.set(packet, false);
    }
  }
}
