/**
 * The state of idempotent producers: what each has appended, so that a retried batch is not appended twice. It is
 * derived from the log alone, so it survives failover, tiering and compaction. The rules are those of Kafka's producer
 * state (KIP-98, KIP-360): the last five batches of a producer are remembered; sequences count records, per producer
 * and epoch, and wrap at 2^31.
 */

import type { BatchHeader } from '../../batch/header.ts';
import { isControl, isTransactional, nextOffset } from '../../batch/header.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { Clock } from '../../runtime/world.ts';
import type { ProducerState } from '../../shard.ts';
import { OlderProducers } from './older-producers.ts';
import type { OpenTransactions } from './open-transactions.ts';
import {
  BASE,
  FIELDS,
  FIRST_SEQUENCE,
  LAST_SEQUENCE,
  NEXT,
  type Producer,
  REMEMBERED_BATCHES,
  SEQUENCE_MODULUS,
} from './producer.ts';

/** This many of the producers that wrote last are kept unpacked. They encode to at most 155 KB. */
const MAX_RECENT = 1000;
/** A producer that has been idle for this long is forgotten. */
export const PRODUCER_IDLE_MS: number = 24 * 60 * 60 * 1000;

/** Up to this many producers are not kept in order of last use, because moving a key makes a Map reallocate. */
const MAX_UNORDERED = 64;

/** Where a batch is in its producer's sequence. */
export type Sequenced = Pick<BatchHeader, 'producerId' | 'producerEpoch' | 'baseSequence' | 'lastOffsetDelta'>;

export type SequenceVerdict =
  { readonly kind: 'new' } | { readonly kind: 'duplicate'; readonly base: number; readonly next: number };

export const NEW_BATCH: SequenceVerdict = { kind: 'new' };

export class Producers {
  readonly #producers = new Map<number, Producer>();
  /** Created lazily, since there may be many shards and most have few producers. */
  #older: OlderProducers | undefined;

  get size(): number {
    return this.#producers.size + (this.#older?.size ?? 0);
  }

  /**
   * Whether a batch of this producer can be remembered without forgetting a producer that may still retry.
   * @param pending the number of producers with batches that are dispatched but not committed
   */
  hasRoomFor(
    header: Pick<BatchHeader, 'producerId' | 'attributes'>,
    pending: number,
    clock: Clock,
    open: OpenTransactions,
  ): boolean {
    const { producerId } = header;
    if (this.#producers.has(producerId) || this.size + pending < MAX_RECENT) return true;
    this.#older ??= new OlderProducers();
    this.#older.makeRoom(deletionTime(clock), open);
    return this.#older.hasRoomFor(producerId, pending, isTransactional(header));
  }

  /** @throws SEQUENCE_GAP, PRODUCER_FENCED */
  check(header: Sequenced): SequenceVerdict {
    const known = this.#get(header.producerId);
    if (known === undefined) return NEW_BATCH; // forgotten or never seen: nothing to compare with (KIP-360)
    if (header.producerEpoch > known.epoch) return checkStartsAtZero(header);
    if (header.producerEpoch < known.epoch) throw producerFencedError(header, known.epoch);
    return checkSequence(header, known);
  }

  /** @param open an open transaction protects its producer from eviction */
  apply(header: BatchHeader, now: number, open?: OpenTransactions): void {
    if (header.producerId < 0) return;
    const { producerId, producerEpoch } = header;
    let producer = this.#producers.get(producerId) ?? this.#takeOlder(producerId);
    if (producer === undefined || producer.epoch !== producerEpoch) {
      producer = { epoch: producerEpoch, batches: [], lastSequence: -1, lastSeen: now, ended: producer?.ended ?? 0 };
      this.#producers.set(producerId, producer);
    }
    if (this.#producers.size > MAX_UNORDERED) {
      this.#producers.delete(producerId); // move it to the end: the idlest come first
      this.#producers.set(producerId, producer);
    }
    producer.lastSeen = now;
    // a transaction marker has no sequence; a higher epoch in it fences later batches of the older epoch
    if (!isControl(header)) remember(producer, header);
    if (this.#producers.size > MAX_RECENT) this.#packIdlest(now, open);
  }

  expire(now: number, open?: OpenTransactions): void {
    for (const [id, { lastSeen }] of this.#producers)
      if (lastSeen <= now - PRODUCER_IDLE_MS && open?.firstOf(id) === undefined) this.#producers.delete(id);
    this.#older?.expire(now - PRODUCER_IDLE_MS, open);
  }

  /** The newest epoch seen for the producer, or `undefined` if the producer is unknown. */
  epochOf(producerId: number): number | undefined {
    return this.#get(producerId)?.epoch;
  }

  lastEndedTransactionOf(producerId: number): number {
    return this.#get(producerId)?.ended ?? 0;
  }

  /** Call it right after {@link apply} of the marker. */
  recordEndedTransaction(producerId: number, transaction: number): void {
    const producer = this.#producers.get(producerId);
    if (producer !== undefined) producer.ended = Math.max(producer.ended, transaction);
  }

  describe(only: number | undefined): Omit<ProducerState, 'openFrom'>[] {
    const ids = only === undefined ? [...(this.#older?.ids() ?? []), ...this.#producers.keys()] : [only];
    return ids.flatMap((producerId) => {
      const producer = this.#get(producerId);
      if (producer === undefined) return [];
      const { epoch: producerEpoch, ended: endedTransaction, lastSeen, lastSequence } = producer;
      return { producerId, producerEpoch, lastSeen, endedTransaction, lastSequence };
    });
  }

  /** Empty if all producers are recent. */
  encodeOlder(): Uint8Array {
    return this.#older?.encode() ?? new Uint8Array(0);
  }

  /** @throws as {@link decode} */
  decodeOlder(bytes: Buffer): void {
    this.#older = OlderProducers.decode(bytes);
  }

  /** Per recent producer that has ended a numbered transaction: id i64, number i64. */
  encodeEndedTransactions(): Uint8Array {
    const all = [...this.#producers].filter(([, { ended }]) => ended > 0);
    const bytes = Buffer.alloc(all.length * 16);
    let at = 0;
    for (const [id, { ended }] of all) at = bytes.writeBigInt64BE(BigInt(ended), bytes.writeBigInt64BE(BigInt(id), at));
    return bytes;
  }

  /** @throws as {@link decode} */
  decodeEndedTransactions(bytes: Buffer): void {
    for (let at = 0; at < bytes.length; at += 16)
      this.recordEndedTransaction(Number(bytes.readBigInt64BE(at)), Number(bytes.readBigInt64BE(at + 8)));
  }

  /**
   * count u32, then per recent producer: id i64, epoch i16, last seen i64, batches u8, and per batch first i32, last
   * i32, base i64, next i64.
   */
  encode(): Uint8Array {
    let batches = 0;
    for (const producer of this.#producers.values()) batches += producer.batches.length / FIELDS;
    const bytes = Buffer.alloc(4 + this.#producers.size * 19 + batches * 24);
    let at = bytes.writeUInt32BE(this.#producers.size, 0);
    for (const [id, producer] of this.#producers) {
      at = bytes.writeBigInt64BE(BigInt(id), at);
      at = bytes.writeInt16BE(producer.epoch, at);
      at = bytes.writeBigInt64BE(BigInt(Math.floor(producer.lastSeen)), at);
      at = bytes.writeUInt8(producer.batches.length / FIELDS, at);
      for (const [i, value] of producer.batches.entries())
        at = i % FIELDS < BASE ? bytes.writeInt32BE(value, at) : bytes.writeBigInt64BE(BigInt(value), at);
    }
    return bytes;
  }

  /** @throws RangeError on bytes that {@link encode} did not produce; the caller turns it into CORRUPT. */
  static decode(encoded: Uint8Array): Producers {
    const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.byteLength);
    const producers = new Producers();
    let at = 4;
    for (let left = bytes.readUInt32BE(0); left > 0; left--) {
      const id = Number(bytes.readBigInt64BE(at));
      const producer: Producer = {
        epoch: bytes.readInt16BE(at + 8),
        batches: [],
        lastSequence: -1,
        lastSeen: Number(bytes.readBigInt64BE(at + 10)),
        ended: 0,
      };
      const count = bytes.readUInt8(at + 18);
      at += 19;
      for (let i = 0; i < count; i++, at += 24) {
        producer.lastSequence = bytes.readInt32BE(at + 4);
        const [base, next] = [Number(bytes.readBigInt64BE(at + 8)), Number(bytes.readBigInt64BE(at + 16))];
        producer.batches.push(bytes.readInt32BE(at), producer.lastSequence, base, next);
      }
      producers.#producers.set(id, producer);
    }
    return producers;
  }

  #get(producerId: number): Producer | undefined {
    return this.#producers.get(producerId) ?? this.#older?.get(producerId);
  }

  /** Makes an older producer a recent one. */
  #takeOlder(producerId: number): Producer | undefined {
    const producer = this.#older?.get(producerId);
    if (producer === undefined) return undefined;
    this.#older?.delete(producerId);
    this.#producers.set(producerId, producer);
    return producer;
  }

  #packIdlest(now: number, open: OpenTransactions | undefined): void {
    this.#older ??= new OlderProducers();
    for (const [id, producer] of this.#producers) {
      if (this.#producers.size <= MAX_RECENT) break;
      this.#producers.delete(id);
      this.#older.add(id, producer);
    }
    this.#older.makeRoom(now, open);
  }
}

/** Checks the sequence of a batch of a known epoch. If no batch is remembered, any sequence is accepted. */
function checkSequence(header: Sequenced, known: Producer): SequenceVerdict {
  const expected = (known.lastSequence + 1) % SEQUENCE_MODULUS;
  const { batches } = known;
  if (header.baseSequence === expected || batches.length === 0) return NEW_BATCH;
  const last = lastSequence(header);
  for (let at = 0; at < batches.length; at += FIELDS)
    if (batches[at + FIRST_SEQUENCE] === header.baseSequence && batches[at + LAST_SEQUENCE] === last)
      return { kind: 'duplicate', base: batches[at + BASE] ?? -1, next: batches[at + NEXT] ?? -1 };
  // older sequences fail too: a client reads "duplicate" as "stored", so that is reported only for a remembered batch
  throw sequenceGapError(header, expected);
}

export function sequenceGapError({ producerId, baseSequence }: Sequenced, expected: number): StorageError {
  return new StorageError('SEQUENCE_GAP', `producer ${producerId} sent sequence ${baseSequence}, expected ${expected}`);
}

export function checkStartsAtZero(header: Sequenced): SequenceVerdict {
  if (header.baseSequence === 0) return NEW_BATCH;
  throw new StorageError(
    'SEQUENCE_GAP',
    `producer ${header.producerId} begins epoch ${header.producerEpoch} at sequence ${header.baseSequence}, not 0`,
  );
}

export function producerFencedError(header: Sequenced, epoch: number): StorageError {
  return new StorageError(
    'PRODUCER_FENCED',
    `producer ${header.producerId} sent epoch ${header.producerEpoch}, but the current epoch is ${epoch}`,
  );
}

function remember(producer: Producer, header: BatchHeader): void {
  const { batches } = producer;
  const at = Math.min(batches.length, (REMEMBERED_BATCHES - 1) * FIELDS);
  if (at < batches.length) for (let i = 0; i < at; i++) batches[i] = batches[i + FIELDS] ?? -1;
  producer.lastSequence = lastSequence(header);
  batches[at + FIRST_SEQUENCE] = header.baseSequence;
  batches[at + LAST_SEQUENCE] = producer.lastSequence;
  batches[at + BASE] = header.baseOffset;
  batches[at + NEXT] = nextOffset(header);
}

export function lastSequence(header: Sequenced): number {
  return (header.baseSequence + header.lastOffsetDelta) % SEQUENCE_MODULUS;
}
