import { hash } from 'node:crypto';
import type { Pace } from '@robustmq/core/internal/runtime';
import { type ComparedLogs, type ComparedRange, type Difference, type Entry, entriesIn } from './log-cursor.ts';

const HASH_DIGITS = 13;
const HASH_END = 16 ** HASH_DIGITS;
const NO_VALUE = -1;

/**
 * The keys whose latest record so far is on only one side of a compacted topic. To bound its memory it tracks one range
 * of key hashes, which it halves when it is full.
 */
export class DisputedKeys {
  readonly #maxKeys: number;
  /** By the key's hash: that record's offset. */
  readonly #offsets = new Map<number, number>();
  #from = 0;
  #width: number = HASH_END;

  constructor(maxKeys: number) {
    this.#maxKeys = maxKeys;
  }

  get isEmpty(): boolean {
    return this.#offsets.size === 0;
  }

  dispute(entry: Entry): void {
    const key = hashOf(entry);
    if (key >= this.#from && key < this.#from + this.#width) this.#offsets.set(key, entry.offset);
    while (this.#offsets.size > this.#maxKeys) {
      this.#width /= 2;
      for (const one of this.#offsets.keys()) if (one >= this.#from + this.#width) this.#offsets.delete(one);
    }
  }

  agree(entry: Entry): void {
    if (!this.isEmpty) this.#offsets.delete(hashOf(entry));
  }

  /** Reads both sides again for the latest values of these keys, since either may have compacted meanwhile. */
  async settle(logs: ComparedLogs, range: ComparedRange, pace: Pace): Promise<Difference | undefined> {
    if (this.isEmpty) return undefined;
    const theirs = await this.#latestIn(logs, 'source', range, pace);
    const ours = await this.#latestIn(logs, 'copy', range, pace);
    const starts = await Promise.all([logs.source, logs.copy].map((log) => log.read(range.from, false)));
    const logStart = Math.max(...starts.map((page) => page.logStart ?? 0));
    const differing = [...this.#offsets].filter(
      ([key, offset]) =>
        offset >= logStart && (offset >= range.stable || (theirs.get(key) ?? NO_VALUE) !== (ours.get(key) ?? NO_VALUE)),
    );
    if (differing[0] === undefined) return undefined;
    const [key, offset] = differing[0];
    const isDeleted = offset < range.stable && (theirs.get(key) ?? NO_VALUE) === NO_VALUE;
    const what = isDeleted
      ? "the source has deleted this record's key, but the copy has a value for it"
      : "this record's key has another latest value at the source";
    return { offset, message: differing.length > 1 ? `${what}. At least ${differing.length} keys differ` : what };
  }

  /** @returns false once all keys have had their turn */
  nextPart(): boolean {
    this.#offsets.clear();
    this.#from += this.#width;
    return this.#from < HASH_END;
  }

  /** The offset of each key's value. A key that was written again after the range is no longer disputed. */
  async #latestIn(
    logs: ComparedLogs,
    side: 'source' | 'copy',
    range: ComparedRange,
    pace: Pace,
  ): Promise<Map<number, number>> {
    const log = logs[side];
    const latest = new Map<number, number>();
    let { from } = range;
    // the second round finds the records that compacted others away during the first
    for (let round = 0; round < 2; round++) {
      const to = await log.lastStable();
      for await (const entries of entriesIn(log, { from, stable: to, to })) {
        for (const entry of entries) {
          const key = hashOf(entry);
          const disputed = this.#offsets.get(key);
          if (disputed === undefined) continue;
          if (entry.offset >= range.stable && entry.offset > disputed) this.#offsets.delete(key);
          else latest.set(key, entry.value === null || logs.isExpired?.(entry) ? NO_VALUE : entry.offset);
        }
        await pace.step(entries.length);
      }
      from = Math.max(from, to);
    }
    return latest;
  }
}

/** -1 for the records that compaction removes whatever follows them. */
function hashOf({ key, isAborted }: Entry): number {
  return key === null || isAborted ? -1 : Number.parseInt(hash('sha1', key).slice(0, HASH_DIGITS), 16);
}
