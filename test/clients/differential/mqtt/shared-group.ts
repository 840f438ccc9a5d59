/** The workers' shared subscription. Any member may get a message, so only their combined deliveries are recorded. */
import type { Client, ScenarioContext } from './client.ts';
import { REDELIVERED } from './observations.ts';
import { type Message, SHARED_FILTER } from './steps.ts';

export class SharedGroup {
  readonly #workers: readonly Client[];
  readonly #context: ScenarioContext;
  /** Payloads of QoS 1 and 2 that were published while the group had a member. */
  readonly #expected: string[] = [];
  /**
   * Members that have been offline since before a fault. Messages published while no other member was connected are
   * known only to their sessions.
   */
  #absent: Client[] = [];
  readonly #forAbsent = new Set<string>();

  constructor(workers: readonly Client[], stage: ScenarioContext) {
    this.#workers = workers;
    this.#context = stage;
  }

  published({ topic, qos }: Message, payload: string): void {
    const matches = topic.startsWith(SHARED_FILTER.slice(0, -1));
    if (!matches || qos === 0 || payload === '' || this.#members().length === 0) return;
    this.#expected.push(payload);
    if (!this.#members().some(({ link }) => link !== undefined)) this.#forAbsent.add(payload);
  }

  interrupted(): void {
    this.#absent = this.#members().filter(({ link }) => link === undefined);
    for (const payload of this.#expected) this.#forAbsent.add(payload);
  }

  /**
   * Waits until the group has received its messages. Our broker gives every message to a connected member. mosquitto
   * also queues for offline members, and its deliveries are ordered with the markers.
   */
  async delivered(): Promise<void> {
    this.#absent = this.#absent.filter(({ link }) => link === undefined);
    if (this.#context.broker.isOriginal || !this.#members().some(({ link }) => link !== undefined)) return;
    const isTaken = (payload: string): boolean =>
      this.#workers.some(
        ({ accepted, withheld }) => accepted.includes(payload) || withheld.some((each) => each.payload === payload),
      );
    const mayWait = (payload: string): boolean => this.#absent.length > 0 && this.#forAbsent.has(payload);
    const missing = this.#expected.filter((payload) => !isTaken(payload) && !mayWait(payload));
    await this.#context.events.until(`the group to get ${missing}`, () => missing.every(isTaken));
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
