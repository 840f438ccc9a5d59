export type GroupAnomaly =
  /** What had been committed is not committed any more. */
  | 'rewound'
  /** Committed or delivered, with records below it that the group never got. */
  | 'skipped'
  /** At the end there are records that the group never got. */
  | 'undelivered';

export interface GroupViolation {
  readonly anomaly: GroupAnomaly;
  readonly detail: string;
}

interface Progress {
  /** All below it were delivered to a member. */
  delivered: number;
  /** Committed, as the group was told. */
  committed: number;
}

/**
 * What the members of one group got and committed, held against what the server says that the group has committed.
 * Pure: it is told, it opens nothing. Members read from the beginning, and commit what they got.
 */
export class GroupHistory {
  readonly violations: GroupViolation[] = [];
  readonly counts = { deliveries: 0, commits: 0, resumed: 0 };
  readonly #group: string;
  readonly #shards = new Map<string, Progress>();

  constructor(group: string) {
    this.#group = group;
  }

  /** A member got the records from `from` on and below `next`. */
  delivered(shard: string, from: number, next: number): void {
    const progress = this.#of(shard);
    this.counts.deliveries += next - from;
    if (from > progress.delivered)
      this.#report('skipped', `${shard}: a member goes on at ${from}, ${progress.delivered} was never delivered`);
    progress.delivered = Math.max(progress.delivered, next);
  }

  /** The server has said that it is committed. */
  committed(shard: string, offset: number): void {
    this.counts.commits++;
    const progress = this.#of(shard);
    progress.committed = Math.max(progress.committed, offset);
  }

  /** Take it before the server is asked for the position: commits may be acknowledged meanwhile. */
  leastPosition(shard: string): number {
    return this.#of(shard).committed;
  }

  /** The server's answer; -1 for none. */
  found(shard: string, offset: number, least: number): void {
    const progress = this.#of(shard);
    this.counts.resumed++;
    if (Math.max(0, offset) < least) this.#report('rewound', `${shard}: ${least} was committed, now it is ${offset}`);
    if (offset > progress.delivered)
      this.#report('skipped', `${shard}: ${offset} is committed, ${progress.delivered} was never delivered`);
    // what was seen once is as good as acknowledged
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
