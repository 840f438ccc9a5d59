/** What was written and what was deleted when, kept apart from the nodes. */
import { encodeBatch } from '@robustmq/core';

const MARK = /<#(\d+)#>/g;

export interface Entry {
  readonly id: number;
  readonly shard: ShardLedger;
  readonly key: string | undefined;
  readonly bytes: number;
  readonly sentAt: number;
  /** Unknown until the record is acknowledged. */
  offset?: number;
  ackedAt?: number;
  /** When the deletion was first seen, in monotonic ms. */
  deletedAt?: number;
  /** When its newest copy in a store was first seen. */
  copiedAt?: number;
  /** When a recovery may have sealed its segment. */
  recoveredAt?: number;
}

export class ShardLedger {
  readonly topic;
  readonly index: number;
  /** The records that are not deleted, in the order of sending. */
  live: Entry[] = [];
  /** The highest offset to which the log was asked to be trimmed. */
  trimmedTo = 0;
  /** The process that has an append in flight. There is only one at a time, so the order is known. */
  appendingOn;
  producer;
  /** The owner's process at the last check. */
  owner: object | undefined;
  /** The end of the sealed segments at the last check. */
  sealedTo = 0;

  constructor(topic, index: number) {
    this.topic = topic;
    this.index = index;
  }

  get name(): string {
    return `${this.topic.name}/${this.index}`;
  }

  /** Marks records as deleted. @returns those that were live */
  delete(isDeleted: (entry: Entry, position: number) => boolean, now: number): Entry[] {
    const deleted = this.live.filter(isDeleted);
    for (const entry of deleted) entry.deletedAt = now;
    this.live = this.live.filter(({ deletedAt }) => deletedAt === undefined);
    return deleted;
  }
}

export class Ledger {
  readonly entries: Entry[] = [];
  /** By stored object, which is replaced when it changes. */
  readonly #found = new WeakMap<object, Entry[]>();

  /** Makes a batch whose records can be recognized in any object. */
  batch(shard: ShardLedger, keys: readonly (string | undefined)[], bytes: number, clock) {
    const entries: Entry[] = keys.map((key, i) => {
      return { id: this.entries.length + i, shard, key, bytes, sentAt: clock.monotonic() };
    });
    this.entries.push(...entries);
    shard.live.push(...entries);
    const records = entries.map((entry) => ({
      timestamp: Math.floor(clock.wall()),
      key: entry.key === undefined ? null : Buffer.from(entry.key),
      value: Buffer.from(valueFor(entry)),
    }));
    return { entries, batch: encodeBatch(records, shard.producer && { producer: shard.producer }) };
  }

  /** The records that a stored object contains. */
  entriesIn(object: { readonly bytes: Uint8Array }): Entry[] {
    if (!this.#found.has(object))
      this.#found.set(object, this.entriesInText(Buffer.from(object.bytes).toString('latin1')));
    return this.#found.get(object);
  }

  entriesInText(text: string): Entry[] {
    return [...text.matchAll(MARK)].map(([, id]) => this.entries[Number(id)]);
  }
}

export function valueFor({ id, bytes }: Entry): string {
  return `<#${id}#>`.padEnd(bytes, '.');
}
