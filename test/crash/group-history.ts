export type GroupAnomaly =
  /** A committed offset went backwards. */
  | 'rewound'
  /** An offset was committed or delivered although the group never received earlier records. */
  | 'skipped'
  /** At the end there are records that the group never received. */
  | 'undelivered';

export interface GroupViolation {
  readonly anomaly: GroupAnomaly;
  readonly detail: string;
}

interface Progress {
  /** All records below this offset were delivered to a member. */
  delivered: number;
  /** The highest acknowledged commit. */
  committed: number;
}

/**
 * Checks what a group's members received and committed against the offsets that the server reports. It does no I/O;
 * callers report events to it. Members read from the beginning, and commit what they receive.
 */
export class GroupHistory {
  readonly violations: GroupViolation[] = [];
  readonly counts = { deliveries: 0, commits: 0, resumed: 0 };
  readonly #group: string;
  readonly #shards = new Map<string, Progress>();

  constructor(group: string) {
    this.#group = group;
  }

  /** Records that a member received the offsets [from, next). */
  delivered(shard: string, from: number, next: number): void {
    const progress = this.#of(shard);
    this.counts.deliveries += next - from;
    if (from > progress.delivered)
      this.#report('skipped', `${shard}: a member goes on at ${from}, ${progress.delivered} was never delivered`);
    progress.delivered = Math.max(progress.delivered, next);
  }

  /** Records that the server acknowledged a commit. */
  committed(shard: string, offset: number): void {
    this.counts.commits++;
    const progress = this.#of(shard);
    progress.committed = Math.max(progress.committed, offset);
  }

  /** Call this before asking the server for the position, because commits may be acknowledged meanwhile. */
  leastPosition(shard: string): number {
    return this.#of(shard).committed;
  }

  /** Records the offset that the server returned; -1 means none. */
  found(shard: string, offset: number, least: number): void {
    const progress = this.#of(shard);
    this.counts.resumed++;
    if (Math.max(0, offset) < least) this.#report('rewound', `${shard}: ${least} was committed, now it is ${offset}`);
    if (offset > progress.delivered)
      this.#report('skipped', `${shard}: ${offset} is committed, ${progress.delivered} was never delivered`);
    // an offset that was observed once counts as acknowledged
    progress.committed = Math.max(progress.committed, offset);
  }

  hasAll(ends: ReadonlyMap<string, number>): boolean {
    return [...ends].every(([shard, end]) => this.#of(shard).delivered >= end);
  }

  expectAll(ends: ReadonlyMap<string, number>): void {
    for (const [shard, end] of ends) {
      const { delivered } = this.#of(shard);
      if (delivered < end) this.#report('undelivered', `${shard}: ${delivered} to ${end}`);
    }
  }

  #of(shard: string): Progress {
    const known = this.#shards.get(shard);
    if (known !== undefined) return known;
    const made = { delivered: 0, committed: 0 };
    this.#shards.set(shard, made);
    return made;
  }

  #report(anomaly: GroupAnomaly, detail: string): void {
    this.violations.push({ anomaly, detail: `group ${this.#group}, ${detail}` });
  }
}
