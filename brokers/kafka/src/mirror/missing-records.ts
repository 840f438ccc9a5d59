import { hash } from 'node:crypto';
import type { StoredRecord } from '@robustmq/core/batch';

/** About 20 MB. Beyond it, a record that a compacted copy lacks counts as compacted without a proof. */
const MAX_UNEXPLAINED = 100_000;

export interface Entry extends StoredRecord {
  readonly kind: 'plain' | 'transactional' | 'marker';
  readonly producerId: number;
}

/** The records that a compacted copy lacks, until a later record with the same key, or an abort, explains that. */
export class MissingRecords {
  readonly #offsets = new Map<string, number>();
  /** By producer: the keys of its open transaction, each with its offset if the record is missing. */
  readonly #open = new Map<number, Map<string, number | undefined>>();
  #openCount = 0;

  /** Compaction stops before an open transaction, so nothing explains a record that is missing from one. */
  get first(): number | undefined {
    for (const keys of [this.#offsets, ...this.#open.values()])
      for (const offset of keys.values()) if (offset !== undefined) return offset;
    return undefined;
  }

  add(entry: Entry): void {
    // compaction also removes markers, tombstones and records without a key
    if (entry.kind === 'marker' || entry.key === null || entry.value === null) return;
    if (this.#offsets.size + this.#openCount < MAX_UNEXPLAINED) this.#set(entry, hash('sha1', entry.key), entry.offset);
  }

  explainBy(entry: Entry): void {
    const { kind, key, producerId } = entry;
    if (key === null) return;
    if (kind === 'marker') {
      const keys = this.#open.get(producerId) ?? new Map<string, undefined>();
      const isCommit = key[3] === 1;
      if (isCommit) for (const [name, offset] of keys) this.#set(entry, name, offset);
      this.#openCount -= keys.size;
      this.#open.delete(producerId);
      return;
    }
    const name = hash('sha1', key);
    for (const keys of this.#open.values()) if (keys.has(name)) keys.set(name, undefined);
    if (this.#offsets.has(name)) this.#set(entry, name, undefined);
  }

  clear(): void {
    this.#offsets.clear();
    this.#open.clear();
    this.#openCount = 0;
  }

  #set({ kind, producerId }: Entry, name: string, offset: number | undefined): void {
    if (kind === 'transactional') {
      const keys = this.#open.get(producerId) ?? new Map<string, number | undefined>();
      if (!keys.has(name)) this.#openCount++;
      this.#open.set(producerId, keys.set(name, offset));
    } else if (offset === undefined) this.#offsets.delete(name);
    else this.#offsets.set(name, offset);
  }
}
