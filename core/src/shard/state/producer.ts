/**
 * What a shard remembers of one producer, and its packed form. That is a list of varints, as a Latin-1 string because a
 * small buffer takes several times the memory: id, last seen in seconds, epoch, ended transaction, number of batches,
 * and per batch the sequences skipped before it, the offsets skipped before it, and its number of offsets.
 */

export const REMEMBERED_BATCHES = 5;
/** Sequence numbers wrap around at this value. */
export const SEQUENCE_MODULUS: number = 2 ** 31;
export const MAX_PACKED_BYTES = 128;

/** A remembered batch is these four numbers. One flat array has fewer cache misses than five objects. */
export const FIRST_SEQUENCE = 0;
export const LAST_SEQUENCE = 1;
export const BASE = 2;
export const NEXT = 3;
export const FIELDS = 4;

export interface Producer {
  epoch: number;
  /** The remembered batches, oldest first. */
  batches: number[];
  /** Of the newest batch, or -1. */
  lastSequence: number;
  /** Wall time of the append, or of the recovery that replayed the log. */
  lastSeen: number;
  /** The number of its newest transaction that has a marker in this shard, in any epoch. 0 if there is none. */
  ended: number;
}

export function pack(id: number, { epoch, batches, lastSeen, ended }: Producer): string {
  const numbers = [id, Math.max(0, Math.ceil(lastSeen / 1000)), zigzag(epoch), ended, batches.length / FIELDS];
  let [sequence, offset] = [0, 0];
  for (let at = 0; at < batches.length; at += FIELDS) {
    const [first = 0, last = 0, base = 0, next = 0] = batches.slice(at, at + FIELDS);
    numbers.push(zigzag(first - sequence), zigzag(base - offset), next - base);
    [sequence, offset] = [last + 1, next];
  }
  const bytes: number[] = [];
  for (let rest of numbers) {
    for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(128 + (rest % 128));
    bytes.push(rest);
  }
  return String.fromCharCode(...bytes);
}

/** Reads packed producers that follow each other. Its methods throw a RangeError at a premature end. */
export class Unpacker {
  readonly #packed: string;
  at = 0;

  constructor(packed: string) {
    this.#packed = packed;
  }

  producer(): { readonly id: number; readonly producer: Producer } {
    const { id, lastSeen } = this.head();
    const [epoch, ended] = [unzigzag(this.#number()), this.#number()];
    const producer: Producer = { epoch, batches: [], lastSequence: -1, lastSeen, ended };
    for (let left = this.#number(), next = 0; left > 0; left--) {
      const first = producer.lastSequence + 1 + unzigzag(this.#number());
      const base = next + unzigzag(this.#number());
      next = base + this.#number();
      producer.lastSequence = (first + (next - base - 1)) % SEQUENCE_MODULUS;
      producer.batches.push(first, producer.lastSequence, base, next);
    }
    return { id, producer };
  }

  head(): { readonly id: number; readonly lastSeen: number } {
    return { id: this.#number(), lastSeen: this.#number() * 1000 };
  }

  #number(): number {
    for (let value = 0, scale = 1; this.at < this.#packed.length; scale *= 128) {
      const byte = this.#packed.charCodeAt(this.at++);
      value += (byte % 128) * scale;
      if (byte < 128) return value;
    }
    throw new RangeError('a packed producer is truncated');
  }
}

function zigzag(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value;
}

function unzigzag(value: number): number {
  return value % 2 === 1 ? -(value + 1) / 2 : value / 2;
}
