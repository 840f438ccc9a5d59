/**
 * Reads big-endian fields directly from bytes, for paths where creating a DataView per batch would cost more than the
 * read.
 */
export function int32At(bytes: Uint8Array, at: number): number {
  return ((bytes[at] ?? 0) << 24) | ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0);
}

export function uint32At(bytes: Uint8Array, at: number): number {
  return int32At(bytes, at) >>> 0;
}

/** Values outside the safe integer range are rounded. Validation never accepts those as offsets. */
export function int64At(bytes: Uint8Array, at: number): number {
  const high = int32At(bytes, at);
  const low = int32At(bytes, at + 4);
  // V8 allocates the result of floating-point arithmetic, but not a small integer
  return high === low >> 31 ? low : high * 2 ** 32 + (low >>> 0);
}

/** Joins the halves of a large value. It is so short that V8 always inlines it, and does not allocate the result. */
export function int64Of(high: number, low: number): number {
  return high * 2 ** 32 + (low >>> 0);
}

/** The nearest safe integer. A record's timestamp may be any 64-bit value, such as a time in nanoseconds. */
export function toSafeInteger(value: number): number {
  return Math.min(Math.max(value, Number.MIN_SAFE_INTEGER), Number.MAX_SAFE_INTEGER);
}
