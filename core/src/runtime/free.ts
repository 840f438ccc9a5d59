/** Frees the memory behind `bytes` without waiting for the garbage collector. The caller must own all of it. */
export function free({ buffer }: Uint8Array): void {
  // an owned buffer is never shared between threads
  (buffer as ArrayBuffer).transfer(0);
}
