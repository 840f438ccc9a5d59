import { onTestFinished } from 'vitest';

/** Counts the bytes that reads of any node's shards return until the test ends, except those of state topics. */
export function countReads(shard) {
  const prototype = Object.getPrototypeOf(shard);
  const { read } = prototype;
  const counted = { bytes: 0 };
  prototype.read = async function (...args) {
    const result = await read.apply(this, args);
    if (!this.topic.name.startsWith('__')) counted.bytes += result.bytes;
    return result;
  };
  onTestFinished(() => {
    prototype.read = read;
  });
  return counted;
}
