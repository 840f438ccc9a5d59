const BLOCK = 64 * 1024;
const ZEROS = Buffer.alloc(BLOCK);

/**
 * The parts of `bytes` that must be written at `position` in a file of `size` bytes. Zeros past the end of the file are
 * skipped, except for the last block, which sets the file's length.
 */
export function partsToWrite(bytes: Uint8Array, position: number, size: number): readonly Part[] {
  if (position + bytes.length <= size || bytes.length < BLOCK) return [{ from: 0, to: bytes.length }];
  const parts: Part[] = [];
  let open: number | undefined = position < size ? 0 : undefined;
  for (let at = 0; at < bytes.length; at += BLOCK) {
    const to = Math.min(at + BLOCK, bytes.length);
    const isHole = position + at >= size && to < bytes.length && ZEROS.compare(bytes, at, to, 0, to - at) === 0;
    if (!isHole) open ??= at;
    else if (open !== undefined) {
      parts.push({ from: open, to: at });
      open = undefined;
    }
  }
  if (open !== undefined) parts.push({ from: open, to: bytes.length });
  return parts;
}

export interface Part {
  readonly from: number;
  readonly to: number;
}
