/**
 * Copies bytes that will be kept for long. `Buffer.from` would put a small copy into Node's shared pool, where it keeps
 * a whole slab of up to 64 KiB alive.
 */
export function unpooledCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
