/**
 * All state that is derived from a shard's log. Every segment stores it as of its base offset, as `state`:
 *
 *     magic "RF", version u8, then per section: tag u8, length u32, bytes
 */

import { type BatchHeader, isControl, isTransactional } from '../../batch/header.ts';
import type { AbortedTransaction } from '../../batch/transactions/aborted.ts';
import { transactionOf } from '../../batch/transactions/control-batch.ts';
import { MAX_STATE_BYTES } from '../../engine.ts';
import { StorageError } from '../../runtime/errors.ts';
import { unpooledCopy } from '../../runtime/unpooled-copy.ts';
import type { ProducerState } from '../../shard.ts';
import { RETRY_WINDOW_MS } from './older-producers.ts';
import { OpenTransactions } from './open-transactions.ts';
import { Producers } from './producers.ts';

const VERSION = 1;
const PRODUCERS_TAG = 1;
const TRANSACTIONS_TAG = 2;
const ENDED_TRANSACTIONS_TAG = 3;
const OLDER_PRODUCERS_TAG = 4;

export class ShardState {
  readonly producers: Producers;
  readonly transactions: OpenTransactions;

  constructor(producers: Producers = new Producers(), transactions: OpenTransactions = new OpenTransactions()) {
    this.producers = producers;
    this.transactions = transactions;
  }

  /**
   * Applies the committed batch at position `at`. Called once per batch, in offset order.
   * @returns the transaction that the batch aborted, if any
   */
  apply(
    header: BatchHeader,
    bytes: Uint8Array,
    at: number,
    now: number,
    seenAt: number = now,
  ): AbortedTransaction | undefined {
    const aborted = this.transactions.apply(header, bytes, at, now);
    this.producers.apply(header, seenAt, this.transactions);
    if (isControl(header) && isTransactional(header))
      this.producers.recordEndedTransaction(header.producerId, transactionOf(bytes, at));
    return aborted;
  }

  /**
   * Like {@link apply}, for a batch whose time of append is unknown. Its timestamp comes from the client and may be
   * years old, so it decides only whether the producer may make room for a new one, and not whether it expires.
   */
  replay(header: BatchHeader, bytes: Uint8Array, at: number, now: number): AbortedTransaction | undefined {
    return this.apply(header, bytes, at, now, Math.min(now, Math.max(now - RETRY_WINDOW_MS, header.maxTimestamp)));
  }

  describe(only: number | undefined): ProducerState[] {
    return this.producers
      .describe(only)
      .map((one) => ({ ...one, openFrom: this.transactions.firstOf(one.producerId) }));
  }

  encode(now: number): Uint8Array {
    this.producers.expire(now, this.transactions);
    const parts = [Buffer.from([0x52, 0x46, VERSION])];
    const add = (tag: number, bytes: Uint8Array): void => {
      const section = Buffer.alloc(5);
      section.writeUInt8(tag, 0);
      section.writeUInt32BE(bytes.length, 1);
      parts.push(section, Buffer.from(bytes));
    };
    if (this.producers.size > 0) add(PRODUCERS_TAG, this.producers.encode());
    if (this.transactions.size > 0) add(TRANSACTIONS_TAG, this.transactions.encode());
    const ended = this.producers.encodeEndedTransactions();
    if (ended.length > 0) add(ENDED_TRANSACTIONS_TAG, ended);
    const older = this.producers.encodeOlder();
    if (older.length > 0) add(OLDER_PRODUCERS_TAG, older);
    const encoded = Buffer.concat(parts);
    if (encoded.length > MAX_STATE_BYTES) throw new Error(`the state snapshot is too large: ${encoded.length} bytes`);
    // engines may keep it for as long as the segment is open
    return unpooledCopy(encoded);
  }

  /** @throws CORRUPT, FORMAT_TOO_NEW */
  static decode(encoded: Uint8Array, where: string): ShardState {
    const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.byteLength);
    if (bytes.length === 0) return new ShardState();
    if (bytes.length < 3 || bytes[0] !== 0x52 || bytes[1] !== 0x46)
      throw new StorageError('CORRUPT', 'the state snapshot does not begin with its magic', { where });
    if ((bytes[2] ?? 0) > VERSION)
      throw new StorageError(
        'FORMAT_TOO_NEW',
        `state snapshot of version ${bytes[2]}, this build reads up to ${VERSION}`,
        {
          where,
        },
      );
    try {
      let producers = new Producers();
      let transactions = new OpenTransactions();
      for (let at = 3; at < bytes.length;) {
        const length = bytes.readUInt32BE(at + 1);
        const section = bytes.subarray(at + 5, at + 5 + length);
        if (bytes[at] === PRODUCERS_TAG) producers = Producers.decode(section);
        if (bytes[at] === TRANSACTIONS_TAG) transactions = OpenTransactions.decode(section);
        if (bytes[at] === ENDED_TRANSACTIONS_TAG) producers.decodeEndedTransactions(section);
        if (bytes[at] === OLDER_PRODUCERS_TAG) producers.decodeOlder(section);
        at += 5 + length;
      }
      return new ShardState(producers, transactions);
    } catch (cause) {
      throw new StorageError('CORRUPT', 'the state snapshot is damaged', { where, cause });
    }
  }
}
