import { type BatchHeader, isControl, isTransactional } from '../../batch/header.ts';
import type { AbortedTransaction, BegunTransaction } from '../../batch/transactions/aborted.ts';
import { endingOf } from '../../batch/transactions/control-batch.ts';

/** The maximum number of open transactions per shard. A batch that would exceed it is rejected. */
export const MAX_OPEN_TRANSACTIONS = 5000;

interface OpenTransaction {
  readonly first: number;
  readonly epoch: number;
  /** The wall time at which this process first saw the transaction. It is not stored. */
  seenAt?: number;
}

/** A shard's open transactions, derived from its log. */
export class OpenTransactions {
  /**
   * By producer id, ordered by first offset. Created lazily, since there may be many shards and most never have a
   * transaction.
   */
  #open: Map<number, OpenTransaction> | undefined;

  /** @param all oldest first */
  static of(all: readonly BegunTransaction[]): OpenTransactions {
    const made = new OpenTransactions();
    if (all.length > 0) made.#open = new Map(all.map(({ producerId, first }) => [producerId, { first, epoch: -1 }]));
    return made;
  }

  get size(): number {
    return this.#open?.size ?? 0;
  }

  /** The first offset of the oldest open transaction. Readers of committed records stop there. */
  get oldest(): number | undefined {
    return this.size === 0 ? undefined : this.#open?.values().next().value?.first;
  }

  /** How long this process has known of the oldest open transaction. */
  oldestAgeMs(now: number): number {
    const oldest = this.#open?.values().next().value;
    if (oldest === undefined) return 0;
    oldest.seenAt ??= now;
    return Math.max(0, now - oldest.seenAt);
  }

  /** Oldest first. */
  list(): BegunTransaction[] {
    return [...(this.#open ?? [])].map(([producerId, { first }]) => ({ producerId, first }));
  }

  firstOf(producerId: number): number | undefined {
    return this.#open?.get(producerId)?.first;
  }

  without(producerIds: readonly number[]): OpenTransactions {
    const rest = new OpenTransactions();
    rest.#open = new Map(this.#open);
    for (const id of producerIds) rest.#open.delete(id);
    return rest;
  }

  /** Applies one committed batch. @returns the transaction that the batch aborted, if any */
  apply(header: BatchHeader, bytes: Uint8Array, at: number, now: number): AbortedTransaction | undefined {
    const { producerId, baseOffset, producerEpoch } = header;
    if (!isTransactional(header) || producerId < 0) return undefined;
    if (!isControl(header)) {
      this.#open ??= new Map();
      if (!this.#open.has(producerId))
        this.#open.set(producerId, { first: baseOffset, epoch: producerEpoch, seenAt: now });
      return undefined;
    }
    const ending = endingOf(bytes, at);
    const open = this.#open?.get(producerId);
    if (ending === undefined || open === undefined) return undefined;
    this.#open?.delete(producerId);
    return ending === 'abort' ? { producerId, first: open.first, last: baseOffset } : undefined;
  }

  /** count u32, then per transaction: producer id i64, first offset i64, epoch i16. */
  encode(): Uint8Array {
    const bytes = Buffer.alloc(4 + this.size * 18);
    let at = bytes.writeUInt32BE(this.size, 0);
    for (const [producerId, { first, epoch }] of this.#open ?? []) {
      at = bytes.writeBigInt64BE(BigInt(producerId), at);
      at = bytes.writeBigInt64BE(BigInt(first), at);
      at = bytes.writeInt16BE(epoch, at);
    }
    return bytes;
  }

  /** @throws RangeError on bytes that {@link encode} did not produce */
  static decode(encoded: Uint8Array): OpenTransactions {
    const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.byteLength);
    const transactions = new OpenTransactions();
    const open = new Map<number, OpenTransaction>();
    for (let left = bytes.readUInt32BE(0), at = 4; left > 0; left--, at += 18)
      open.set(Number(bytes.readBigInt64BE(at)), {
        first: Number(bytes.readBigInt64BE(at + 8)),
        epoch: bytes.readInt16BE(at + 16),
      });
    if (open.size > 0) transactions.#open = open;
    return transactions;
  }
}
