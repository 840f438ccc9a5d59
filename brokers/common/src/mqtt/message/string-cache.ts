/** A direct-mapped cache: a string replaces any other in its slot. */
const SLOTS = 1024;
/** Longer strings are not worth comparing. */
const MAX_BYTES = 128;

interface CacheEntry {
  readonly bytes: Uint8Array;
  readonly text: string;
}

/** Caches frequent strings, such as topic names, by their bytes, to avoid decoding and validating them again. */
export class StringCache {
  readonly #slots: (CacheEntry | undefined)[] = new Array(SLOTS);

  /** The string for `bytes[from, to)`, if it was {@link add added} and has not been evicted. */
  find(bytes: Uint8Array, from = 0, to: number = bytes.length): string | undefined {
    const length = to - from;
    const known = length > MAX_BYTES ? undefined : this.#slots[slotOf(bytes, from, to)];
    if (known === undefined || known.bytes.length !== length) return undefined;
    for (let i = 0; i < length; i++) if (known.bytes[i] !== bytes[from + i]) return undefined;
    return known.text;
  }

  /** @returns the text */
  add(text: string, bytes: Uint8Array, from = 0, to: number = bytes.length): string {
    // copy, because the buffer may be reused
    if (to - from <= MAX_BYTES)
      this.#slots[slotOf(bytes, from, to)] = { bytes: Uint8Array.from(bytes.subarray(from, to)), text };
    return text;
  }
}

function slotOf(bytes: Uint8Array, from: number, to: number): number {
  let hash = to - from;
  for (let at = from; at < to; at++) hash = (Math.imul(hash, 31) + (bytes[at] ?? 0)) | 0;
  return (hash ^ (hash >>> 15)) & (SLOTS - 1);
}
