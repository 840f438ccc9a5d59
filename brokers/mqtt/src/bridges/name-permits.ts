import type { Clock } from '@robustmq/core';
import type { Publish } from '../codec/packet/publish.ts';

/** An answer counts for one or two of these periods. */
const PERIOD_MS = 2500;
const MAX_CHARACTERS = 262_144;

/**
 * Allows several messages of a name in flight only if the other broker has just permitted that name. Otherwise a
 * permission that returns between two of them would let the second overtake the first.
 */
export class NamePermits {
  readonly #clock: Clock;
  /** Names by packet id, and the number of packets by name. */
  readonly #names = new Map<number, string>();
  readonly #unanswered = new Map<string, number>();
  #current = new Set<string>();
  #previous = new Set<string>();
  #characters = 0;
  #since = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  mustWait({ topic }: Publish): boolean {
    if (!this.#unanswered.has(topic)) return false;
    this.#expire();
    return !this.#current.has(topic) && !this.#previous.has(topic);
  }

  sent({ packetId, topic }: Publish): void {
    this.#names.set(packetId, topic);
    this.#unanswered.set(topic, (this.#unanswered.get(topic) ?? 0) + 1);
  }

  answered(packetId: number, isPermitted: boolean): void {
    const name = this.#names.get(packetId);
    if (name === undefined) return;
    this.#names.delete(packetId);
    const left = (this.#unanswered.get(name) ?? 1) - 1;
    if (left === 0) this.#unanswered.delete(name);
    else this.#unanswered.set(name, left);
    this.#expire();
    if (!isPermitted) for (const names of [this.#current, this.#previous]) names.delete(name);
    else if (!this.#current.has(name)) {
      this.#current.add(name);
      this.#characters += name.length;
    }
  }

  #expire(): void {
    const ageMs = this.#clock.monotonic() - this.#since;
    if (ageMs < PERIOD_MS && this.#characters < MAX_CHARACTERS) return;
    this.#previous = ageMs < 2 * PERIOD_MS ? this.#current : new Set();
    this.#current = new Set();
    this.#characters = 0;
    this.#since += ageMs;
  }
}
