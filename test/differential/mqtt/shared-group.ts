/** The workers' shared subscription. Which member gets a message is open, so only their sum is recorded. */
import type { Client, Stage } from './client.ts';
import { REDELIVERED } from './observations.ts';
import { type Message, SHARED_FILTER } from './steps.ts';

export class SharedGroup {
  readonly #workers: readonly Client[];
  readonly #stage: Stage;
  /** Payloads of QoS 1 and 2 that were published while the group had a member. */
  readonly #owed: string[] = [];

  constructor(workers: readonly Client[], stage: Stage) {
    this.#workers = workers;
    this.#stage = stage;
  }

  published({ topic, qos }: Message, payload: string): void {
    const matches = topic.startsWith(SHARED_FILTER.slice(0, -1));
    if (matches && qos > 0 && payload !== '' && this.#members().length > 0) this.#owed.push(payload);
  }

  /** We give every message to a connected member. mosquitto also queues for absent ones, and orders by markers. */
  async delivered(): Promise<void> {
    if (this.#stage.broker.isOriginal || !this.#members().some(({ link }) => link !== undefined)) return;
    const isTaken = (payload: string): boolean =>
      this.#workers.some(
        ({ accepted, withheld }) => accepted.includes(payload) || withheld.some((each) => each.payload === payload),
      );
    const missing = this.#owed.filter((payload) => !isTaken(payload));
    await this.#stage.events.until(`the group to get ${missing}`, () => missing.every(isTaken));
  }

  transcript(): Record<string, string[]> {
    const accepted = this.#workers.flatMap((worker) => worker.accepted).sort();
    return {
      group: [...new Set(accepted)],
      [`group ${REDELIVERED}`]: accepted.filter((payload, at) => payload === accepted[at - 1]),
    };
  }

  #members(): Client[] {
    return this.#workers.filter(({ filters }) => filters.size > 0);
  }
}
