/**
 * The producers of a shard that are not among its most recent, packed. Their size is limited because every segment
 * stores them, in at most `MAX_STATE_BYTES`. A producer with one batch takes about 18 bytes, and one with five 38.
 */
import type { OpenTransactions } from './open-transactions.ts';
import { MAX_PACKED_BYTES, type Producer, pack, Unpacker } from './producer.ts';

/** A producer keeps its place for this long. Java clients retry for 2 minutes by default, and librdkafka for 5. */
export const RETRY_WINDOW_MS: number = 10 * 60_000;

/** Above this size, producers that have been idle for the retry window are forgotten. */
const FULL_BYTES = 700_000;
/** Above this size, new producers wait, except transactional ones, which include the brokers' own. */
const MAX_BYTES_FOR_NEW = 750_000;
/** Above this size, the producers here wait too, since each batch can add a few bytes. */
const MAX_BYTES_FOR_KNOWN = 780_000;
/** Only batches that cannot be refused, such as copied ones, reach this size. The idlest producers are forgotten. */
const MAX_BYTES = 800_000;

export class OlderProducers {
  /** The idlest come first. */
  readonly #packed = new Map<number, string>();
  #bytes = 0;

  get size(): number {
    return this.#packed.size;
  }

  ids(): Iterable<number> {
    return this.#packed.keys();
  }

  /** @returns a copy */
  get(id: number): Producer | undefined {
    const packed = this.#packed.get(id);
    return packed === undefined ? undefined : new Unpacker(packed).producer().producer;
  }

  /** The producer must not be here yet. */
  add(id: number, producer: Producer): void {
    const packed = pack(id, producer);
    this.#bytes += packed.length;
    this.#packed.set(id, packed);
  }

  delete(id: number): void {
    this.#bytes -= this.#packed.get(id)?.length ?? 0;
    this.#packed.delete(id);
  }

  /** Whether a batch of this producer fits, after those of `pending` producers that are not committed yet. */
  hasRoomFor(id: number, pending: number, isTransactional: boolean): boolean {
    const limit = isTransactional || this.#packed.has(id) ? MAX_BYTES_FOR_KNOWN : MAX_BYTES_FOR_NEW;
    return this.#bytes + pending * MAX_PACKED_BYTES <= limit;
  }

  /** @param open an open transaction protects its producer, here and in {@link expire} */
  makeRoom(now: number, open: OpenTransactions | undefined): void {
    if (this.#bytes <= FULL_BYTES) return;
    const inTransactions: [number, string][] = [];
    for (const [id, packed] of this.#packed) {
      if (this.#bytes <= FULL_BYTES) break;
      if (open?.firstOf(id) !== undefined) inTransactions.push([id, packed]);
      else if (this.#bytes > MAX_BYTES || lastSeenOf(packed) <= now - RETRY_WINDOW_MS) this.delete(id);
      else break;
    }
    // move them to the end, so that the next call need not pass them again
    for (const [id, packed] of inTransactions) {
      this.#packed.delete(id);
      this.#packed.set(id, packed);
    }
  }

  expire(seenUntil: number, open: OpenTransactions | undefined): void {
    for (const [id, packed] of this.#packed)
      if (lastSeenOf(packed) <= seenUntil && open?.firstOf(id) === undefined) this.delete(id);
  }

  encode(): Uint8Array {
    return Buffer.from([...this.#packed.values()].join(''), 'latin1');
  }

  /** @throws RangeError on bytes that {@link encode} did not produce */
  static decode(bytes: Buffer): OlderProducers {
    const older = new OlderProducers();
    for (const unpacker = new Unpacker(bytes.toString('latin1')); unpacker.at < bytes.length;) {
      const { id, producer } = unpacker.producer();
      older.add(id, producer);
    }
    return older;
  }
}

function lastSeenOf(packed: string): number {
  return new Unpacker(packed).head().lastSeen;
}
