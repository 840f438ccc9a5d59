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
  /** Whether a trim has deleted it from a topic that snapshots copy. */
  isTrimmedCopy?: boolean;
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
  /** How many records were sent, which no offset reaches unless there is a gap. */
  sent = 0;
  /** Until the undo of a mistake: the records that were live before it, and all later ones. */
  undoable: Entry[] | undefined;
  /** After an undo, the shard may keep its log start for as long as a fault lasts. */
  awaitsUndo = false;
  /** The last batch before the topic's deletion, if it was in flight. It may end up before or after the deletion. */
  racing: Entry[] = [];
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

  /** Takes back the deletion of these records, which must include the live ones. */
  revive(entries: readonly Entry[]): void {
    for (const entry of entries) Object.assign(entry, { deletedAt: undefined, isTrimmedCopy: false });
    this.live = [...entries];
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
    shard.undoable?.push(...entries);
    shard.sent += entries.length;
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
