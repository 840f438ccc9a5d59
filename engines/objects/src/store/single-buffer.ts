/** Returns a body as one buffer. A single chunk is not copied. */
export function toSingleBuffer(body: readonly Uint8Array[]): Buffer {
  const [first = new Uint8Array(0)] = body;
  return body.length <= 1 ? Buffer.from(first.buffer, first.byteOffset, first.byteLength) : Buffer.concat(body);
}
