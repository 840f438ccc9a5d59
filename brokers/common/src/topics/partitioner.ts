/**
 * The shard for a key, computed as in Kafka's clients (murmur2, made positive, modulo the shard count). A key therefore
 * goes to the same shard whichever protocol wrote it, which preserves its order across protocols.
 */
export function shardOf(key: Uint8Array, shards: number): number {
  return shards === 1 ? 0 : (murmur2(key) & 0x7fffffff) % shards;
}

/** Austin Appleby's MurmurHash2, 32 bits, with the seed Kafka uses. */
export function murmur2(bytes: Uint8Array): number {
  const length = bytes.length;
  const alignedLength = length & ~3;
  let hash = 0x9747b28c ^ length;
  for (let at = 0; at < alignedLength; at += 4) {
    let word =
      (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24);
    word = Math.imul(word, MULTIPLIER);
    word ^= word >>> 24;
    hash = Math.imul(hash, MULTIPLIER) ^ Math.imul(word, MULTIPLIER);
  }
  const rest = length - alignedLength;
  if (rest === 3) hash ^= (bytes[alignedLength + 2] ?? 0) << 16;
  if (rest >= 2) hash ^= (bytes[alignedLength + 1] ?? 0) << 8;
  if (rest >= 1) hash = Math.imul(hash ^ (bytes[alignedLength] ?? 0), MULTIPLIER);
  hash = Math.imul(hash ^ (hash >>> 13), MULTIPLIER);
  return hash ^ (hash >>> 15);
}

const MULTIPLIER = 0x5bd1e995;
