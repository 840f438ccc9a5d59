import type { Guarantees } from './route.ts';

/** Numbers the messages of a route, and tracks what happens to them. */
export class Tally {
  acknowledged = 0;
  /** The send time of the newest message that has arrived. */
  newestSentAt = 0;
  readonly #guarantees: Guarantees;
  /** Messages acknowledged but not yet arrived, with their send times. */
  readonly #outstanding = new Map<string, number>();
  /** Messages whose send failed: they may arrive at any time, or never. */
  readonly #unknown = new Set<string>();
  /** Messages in order of first arrival, with the member that received them. */
  readonly #arrived = new Map<string, number>();
  readonly #counts = { repeated: 0, foreign: 0, slowestSeconds: 0 };
  #numbered = 0;

  constructor(promises: Guarantees) {
    this.#guarantees = promises;
  }

  /** Returns the next values. Call `acknowledge` once they are sent. */
  nextValues(count: number): string[] {
    const values = Array.from({ length: count }, () => `${this.#numbered++}`);
    for (const value of values) this.#unknown.add(value);
    return values;
  }

  acknowledge(values: readonly string[], sentAt: number): void {
    this.acknowledged += values.length;
    for (const value of values) {
      this.#unknown.delete(value);
      this.#outstanding.set(value, sentAt);
    }
  }

  recordArrivals(values: readonly string[], member: number, now: number): void {
    const counts = this.#counts;
    for (const value of values) {
      if (!/^\d+$/.test(value) || Number(value) >= this.#numbered) counts.foreign++;
      else if (this.#arrived.has(value)) counts.repeated++;
      else this.#arrived.set(value, member);
      const sentAt = this.#outstanding.get(value);
      if (sentAt === undefined) continue;
      this.#outstanding.delete(value);
      this.newestSentAt = Math.max(this.newestSentAt, sentAt);
      counts.slowestSeconds = Math.max(counts.slowestSeconds, Math.round((now - sentAt) / 1000));
    }
  }

  get arrived(): number {
    return this.#arrived.size;
  }

  get outstanding(): number {
    return this.#outstanding.size;
  }

  /** Acknowledged values whose lane (partition or MQTT topic name) is not known yet. */
  get withUnknownLane(): string[] {
    const { order } = this.#guarantees;
    if (order === undefined) return [];
    return [...this.#arrived.keys()].filter((value) => !this.#unknown.has(value) && order.laneOf(value) === undefined);
  }

  /** Descriptions of the violated guarantees. */
  get violations(): string[] {
    const { promise, order, stored } = this.#guarantees;
    const { repeated, foreign } = this.#counts;
    const [reordered, twice] = [this.#reordered(), stored?.twice() ?? 0];
    return [
      this.outstanding > 0 && `${this.outstanding} lost: ${abbreviate([...this.#outstanding.keys()])}`,
      foreign > 0 && `${foreign} that nobody sent`,
      promise === 'exactly once' && repeated > 0 && `${repeated} repeated`,
      stored?.isOnceGuaranteed && twice > 0 && `${twice} stored twice`,
      order?.isGuaranteed && reordered.length > 0 && `${reordered.length} reordered: ${abbreviate(reordered)}`,
    ].filter((text) => typeof text === 'string');
  }

  get summary(): object {
    const { promise, order, stored } = this.#guarantees;
    return {
      promise: `${promise}${order?.isGuaranteed ? ', in order' : ''}`,
      acknowledged: this.acknowledged,
      lost: this.outstanding,
      ...(order && { reordered: this.#reordered().length }),
      ...(stored && { storedTwice: stored.twice() }),
      ...this.#counts,
      bySecondMember: [...this.#arrived.values()].filter((member) => member > 0).length,
    };
  }

  /** Values that first reached a member after a later value of the same lane. */
  #reordered(): string[] {
    const highest = new Map<string, number>();
    const late: string[] = [];
    for (const [value, member] of this.#arrived) {
      const lane = this.#guarantees.order?.laneOf(value);
      if (lane === undefined || this.#unknown.has(value)) continue;
      const key = `${member}/${lane}`;
      if (Number(value) < (highest.get(key) ?? 0)) late.push(value);
      else highest.set(key, Number(value));
    }
    return late;
  }
}

function abbreviate(values: readonly string[]): string {
  return values.length <= 10 ? `${values}` : `${values.slice(0, 9)} ... ${values.at(-1)}`;
}
