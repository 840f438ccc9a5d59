/** O_DIRECT needs positions, sizes and addresses that are multiples of this. */
export const BLOCK_BYTES = 4096;
const WASM_PAGE_BYTES = 65_536;

/** WebAssembly's memory is aligned. It is filled, so that no request pays for a page fault. */
export function alignedBuffer(bytes: number): Buffer {
  return Buffer.from(new WebAssembly.Memory({ initial: bytes / WASM_PAGE_BYTES }).buffer).fill(0);
}

export function wholeBlocks(bytes: number): number {
  return Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;
}
