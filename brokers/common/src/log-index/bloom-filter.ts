/** A Bloom filter of 32-bit hashes. Its words are integers stored as doubles, like everything else in a page. */

const WORD_BITS = 53;
/** Gives about 2 % false positives. */
const HASHES_PER_WORD = 5;
const MAX_WORDS = 32_768;
const BITS = Array.from({ length: WORD_BITS }, (_, at) => 2 ** at);
/** Each selects one bit for a hash. */
const MULTIPLIERS = [0x9e3779b1, 0x85ebca6b, 0xc2b2ae35];

export function newFilter(hashes: number): Float64Array {
  return new Float64Array(Math.min(MAX_WORDS, 1 + Math.floor(hashes / HASHES_PER_WORD)));
}

export function addToFilter(filter: Float64Array, hash: number): void {
  const at = (hash >>> 0) % filter.length;
  filter[at] = withBitsOf(hash, filter[at] ?? 0);
}

export function mayContain(filter: Float64Array, hash: number): boolean {
  const word = filter[(hash >>> 0) % filter.length] ?? 0;
  return withBitsOf(hash, word) === word;
}

function withBitsOf(hash: number, word: number): number {
  let result = word;
  for (const multiplier of MULTIPLIERS) {
    const bit = BITS[(Math.imul(hash, multiplier) >>> 16) % WORD_BITS] ?? 1;
    if (((result / bit) & 1) === 0) result += bit;
  }
  return result;
}
