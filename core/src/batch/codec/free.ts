/** Frees the memory behind `bytes` without waiting for the garbage collector. The caller must own all of it. */
export function free({ buffer }: Uint8Array): void {
  // Node 22 has `ArrayBuffer.transfer`, but the ES2023 types do not declare it
  (buffer as ArrayBuffer & { transfer(length: number): ArrayBuffer }).transfer(0);
}
