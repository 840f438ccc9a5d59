import { hash } from 'node:crypto';

/** The size of a fingerprint in 32-bit words: 16 bytes. */
const FINGERPRINT_WORDS = 4;
const INITIAL_SLOTS = 1024;

/**
 * The newest offset of each key in a range of the log, for one compaction pass. A key is stored as 16 bytes of its
 * SHA-256, so nobody can craft a collision that would drop someone else's record. Uses 24 bytes per slot, at a load
 * factor of at most 0.75.
 *
 * The map is bounded: once it has `maxKeys` keys, the first new key ends it, and `to` is the offset up to which it is
 * complete.
 */
export class KeyMap {
  readonly from: number;
  readonly maxKeys: number;
  /** The map covers every record in [from, to). */
  to: number;
  #size = 0;
  #mask = INITIAL_SLOTS - 1;
  #fingerprints = new Uint32Array(INITIAL_SLOTS * FINGERPRINT_WORDS);
  /** -1: the slot is free. */
  #offsets = new Float64Array(INITIAL_SLOTS).fill(-1);
  readonly #probe = new Uint32Array(FINGERPRINT_WORDS);

  constructor(from: number, maxKeys: number) {
    this.from = from;
    this.to = from;
    this.maxKeys = maxKeys;
  }

  get size(): number {
    return this.#size;
  }

  /** Adds a record. Offsets must be ascending. @returns false if the map is full and the key is new. */
  put(key: Uint8Array, offset: number): boolean {
    this.#fingerprint(key);
    const slot = this.#find();
    if (this.#offsetAt(slot) < 0) {
      if (this.#size >= this.maxKeys) return false;
      this.#fingerprints.set(this.#probe, slot * FINGERPRINT_WORDS);
      this.#size++;
    }
    this.#offsets[slot] = offset;
    if (this.#size * 4 > this.#offsets.length * 3) this.#grow();
    return true;
  }

  /** The newest offset this key has in the map. */
  latest(key: Uint8Array): number | undefined {
    this.#fingerprint(key);
    const offset = this.#offsetAt(this.#find());
    return offset < 0 ? undefined : offset;
  }

  #fingerprint(key: Uint8Array): void {
    // a string result (one byte per character) is three times faster than a buffer
    const digest = hash('sha256', key, 'binary');
    for (let word = 0; word < FINGERPRINT_WORDS; word++) {
      const at = word * 4;
      this.#probe[word] =
        digest.charCodeAt(at) |
        (digest.charCodeAt(at + 1) << 8) |
        (digest.charCodeAt(at + 2) << 16) |
        (digest.charCodeAt(at + 3) << 24);
    }
  }

  /** The slot that holds the fingerprint in `#probe`, or the free one where it belongs. There is always a free one. */
  #find(): number {
    const [a, b, c, d] = this.#probe;
    const fingerprints = this.#fingerprints;
    for (let slot = (a ?? 0) & this.#mask; ; slot = (slot + 1) & this.#mask) {
      const at = slot * FINGERPRINT_WORDS;
      if (this.#offsetAt(slot) < 0) return slot;
      if (fingerprints[at] !== a || fingerprints[at + 1] !== b) continue;
      if (fingerprints[at + 2] === c && fingerprints[at + 3] === d) return slot;
    }
  }

  #offsetAt(slot: number): number {
    return this.#offsets[slot] as number; // `slot` is masked
  }

  #grow(): void {
    const offsets = this.#offsets;
    const fingerprints = this.#fingerprints;
    this.#offsets = new Float64Array(offsets.length * 2).fill(-1);
    this.#fingerprints = new Uint32Array(fingerprints.length * 2);
    this.#mask = this.#offsets.length - 1;
    offsets.forEach((offset, slot) => {
      if (offset < 0) return;
      this.#probe.set(fingerprints.subarray(slot * FINGERPRINT_WORDS, (slot + 1) * FINGERPRINT_WORDS));
      const free = this.#find();
      this.#offsets[free] = offset;
      this.#fingerprints.set(this.#probe, free * FINGERPRINT_WORDS);
    });
  }
}
