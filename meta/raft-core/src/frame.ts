/** An entry as encoded in the core and the log: u32 data size, u32 kind, f64 index, f64 term, data. Little-endian. */
export type Frame = Uint8Array;

export interface Entry {
  readonly index: number;
  readonly term: number;
  /** Whether it is a membership change, to be passed to `applyChange`. */
  readonly isChange: boolean;
  /** Empty in each leader's first entry. */
  readonly data: Uint8Array;
}

export interface Members {
  readonly voters: readonly number[];
  /** Non-voting members that receive the log. */
  readonly learners: readonly number[];
}

const HEAD_BYTES = 24;
/** Raft's entry type numbers. */
const NORMAL = 0;
const CHANGE = 2;

export function readFrame(frame: Frame): Entry {
  const view = viewOf(frame);
  return {
    index: view.getFloat64(8, true),
    term: view.getFloat64(16, true),
    isChange: view.getUint32(4, true) !== NORMAL,
    data: frame.subarray(HEAD_BYTES),
  };
}

/** Splits concatenated frames. */
export function splitFrames(bytes: Uint8Array): Frame[] {
  const reader = new WireReader(bytes);
  const frames: Frame[] = [];
  while (!reader.isAtEnd) frames.push(reader.frame());
  return frames;
}

export function frameOf({ index, term, isChange, data }: Entry): Frame {
  const frame = new Uint8Array(HEAD_BYTES + data.length);
  const view = viewOf(frame);
  view.setUint32(0, data.length, true);
  view.setUint32(4, isChange ? CHANGE : NORMAL, true);
  view.setFloat64(8, index, true);
  view.setFloat64(16, term, true);
  frame.set(data, HEAD_BYTES);
  return frame;
}

/** Reads the core's output sequentially. */
export class WireReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = viewOf(bytes);
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  u32(): number {
    this.#at += 4;
    return this.#view.getUint32(this.#at - 4, true);
  }

  flag(): boolean {
    return this.u32() === 1;
  }

  f64(): number {
    this.#at += 8;
    return this.#view.getFloat64(this.#at - 8, true);
  }

  bytes(): Uint8Array {
    return this.#take(this.u32());
  }

  frame(): Frame {
    return this.#take(HEAD_BYTES + this.#view.getUint32(this.#at, true));
  }

  members(): Members {
    const [voters, learners] = [this.u32(), this.u32()];
    const ids = (length: number): number[] => Array.from({ length }, () => this.f64());
    return { voters: ids(voters), learners: ids(learners) };
  }

  list<T>(read: () => T): T[] {
    return Array.from({ length: this.u32() }, read);
  }

  #take(length: number): Uint8Array {
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }
}

export function u32(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  viewOf(bytes).setUint32(0, value, true);
  return bytes;
}

export function f64(...values: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(8 * values.length);
  const view = viewOf(bytes);
  for (const [i, value] of values.entries()) view.setFloat64(8 * i, value, true);
  return bytes;
}

export function membersOf({ voters, learners }: Members): readonly Uint8Array[] {
  return [u32(voters.length), u32(learners.length), f64(...voters, ...learners)];
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
