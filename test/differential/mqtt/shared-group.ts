/** The workers' shared subscription. Which member gets a message is open, so only their sum is recorded. */
import type { Client, Stage } from './client.ts';
import { REDELIVERED } from './observations.ts';
import { type Message, SHARED_FILTER } from './steps.ts';

export class SharedGroup {
  readonly #workers: readonly Client[];
  readonly #stage: Stage;
  /** Payloads of QoS 1 and 2 that were published while the group had a member. */
  readonly #owed: string[] = [];
  /**
   * Members that have been away since before a fault. Only their sessions know of what was published for them alone.
   */
  #absent: Client[] = [];
  readonly #forAbsent = new Set<string>();

  constructor(workers: readonly Client[], stage: Stage) {
    this.#workers = workers;
    this.#stage = stage;
  }

  published({ topic, qos }: Message, payload: string): void {
    const matches = topic.startsWith(SHARED_FILTER.slice(0, -1));
    if (!matches || qos === 0 || payload === '' || this.#members().length === 0) return;
    this.#owed.push(payload);
    if (!this.#members().some(({ link }) => link !== undefined)) this.#forAbsent.add(payload);
  }

  interrupted(): void {
    this.#absent = this.#members().filter(({ link }) => link === undefined);
    for (const payload of this.#owed) this.#forAbsent.add(payload);
  }

  /** We give every message to a connected member. mosquitto also queues for absent ones, and orders by markers. */
  async delivered(): Promise<void> {
    this.#absent = this.#absent.filter(({ link }) => link === undefined);
    if (this.#stage.broker.isOriginal || !this.#members().some(({ link }) => link !== undefined)) return;
    const isTaken = (payload: string): boolean =>
      this.#workers.some(
        ({ accepted, withheld }) => accepted.includes(payload) || withheld.some((each) => each.payload === payload),
      );
    const mayWait = (payload: string): boolean => this.#absent.length > 0 && this.#forAbsent.has(payload);
    const missing = this.#owed.filter((payload) => !isTaken(payload) && !mayWait(payload));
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
