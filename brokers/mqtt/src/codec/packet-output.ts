/** The destination of encoded packets. Small packets are packed into one buffer. */
export interface PacketOutput {
  readonly page: Buffer;
  /** Reserves bytes in {@link page}, which must be filled before the next call. @returns their position */
  claim(bytes: number): number;
  write(chunk: Uint8Array): void;
}

/** Collects packets for inspection. */
export class PacketChunks implements PacketOutput {
  readonly chunks: Uint8Array[] = [];
  page: Buffer = Buffer.alloc(0);

  claim(bytes: number): number {
    this.page = Buffer.allocUnsafe(bytes);
    this.chunks.push(this.page);
    return 0;
  }

  write(chunk: Uint8Array): void {
    this.chunks.push(chunk);
  }
}
