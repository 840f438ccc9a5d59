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
    const progress = this.#progressOf(shard);
    this.counts.deliveries += next - from;
    if (from > progress.delivered)
      this.#report(
        'skipped',
        `${shard}: a member continued at offset ${from}, but offset ${progress.delivered} was never delivered`,
      );
    progress.delivered = Math.max(progress.delivered, next);
  }

  /** Records that the server acknowledged a commit. */
  committed(shard: string, offset: number): void {
    this.counts.commits++;
    const progress = this.#progressOf(shard);
    progress.committed = Math.max(progress.committed, offset);
  }

  /**
   * The lowest offset that the server may return as committed. Call this before sending the request, because more
   * commits may be acknowledged meanwhile.
   */
  minPosition(shard: string): number {
    return this.#progressOf(shard).committed;
  }

  /** Records the offset that the server returned; -1 means none. */
  fetchedOffset(shard: string, offset: number, minPosition: number): void {
    const progress = this.#progressOf(shard);
    this.counts.resumed++;
    if (Math.max(0, offset) < minPosition)
      this.#report('rewound', `${shard}: offset ${minPosition} was committed, but the server now returns ${offset}`);
    if (offset > progress.delivered)
      this.#report('skipped', `${shard}: ${offset} is committed, ${progress.delivered} was never delivered`);
    // an offset that was observed once counts as acknowledged
    progress.committed = Math.max(progress.committed, offset);
  }

  hasAll(ends: ReadonlyMap<string, number>): boolean {
    return [...ends].every(([shard, end]) => this.#progressOf(shard).delivered >= end);
  }

  expectAll(ends: ReadonlyMap<string, number>): void {
    for (const [shard, end] of ends) {
      const { delivered } = this.#progressOf(shard);
      if (delivered < end) this.#report('undelivered', `${shard}: ${delivered} to ${end}`);
    }
  }

  #progressOf(shard: string): Progress {
    const known = this.#shards.get(shard);
    if (known !== undefined) return known;
    const created = { delivered: 0, committed: 0 };
    this.#shards.set(shard, created);
    return created;
  }

  #report(anomaly: GroupAnomaly, detail: string): void {
    this.violations.push({ anomaly, detail: `group ${this.#group}, ${detail}` });
  }
}
