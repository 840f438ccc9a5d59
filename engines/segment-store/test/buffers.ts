import { LogBuffer } from '../src/buffer/log-buffer.ts';
import { Ring } from '../src/wal/ring.ts';

/** By default it keeps everything that readers want. */
export function newBuffer(blockBytes: number, blocks: number, sizes = {}): LogBuffer {
  const totalBytes = blockBytes * blocks;
  return new LogBuffer({ blockBytes, totalBytes, keptBytes: totalBytes, residentBytes: totalBytes, ...sizes });
}

/** A ring whose first `maxBytes` are consecutive in its buffer. */
export function newRing(bytes: number, maxBytes = bytes): Ring {
  return new Ring(newBuffer(maxBytes, 3), bytes, maxBytes);
}

/** A ring without a limit of its own. */
export function ringIn(buffer: LogBuffer): Ring {
  return new Ring(buffer, buffer.availableBytes);
}

const shared = ringIn(newBuffer(4096, 32_768));

/** Passes bytes through a ring, as the write-ahead log does, and calls `settle` with their place. */
export function through(bytes: Uint8Array, settle: (buffer: LogBuffer, address: number) => void, ring = shared): void {
  const { address } = ring;
  ring.write(bytes);
  settle(ring.buffer, address);
  ring.consumed(0);
}

export function commitTo(log, batch: Uint8Array, next: number, ring = shared): void {
  through(batch, (buffer, address) => log.commit([batch], next, buffer, address), ring);
}

export function appendTo(tail, bytes: Uint8Array, ring = shared): void {
  through(bytes, (buffer, address) => tail.append(buffer, address, bytes.length), ring);
}

/** Takes the next piece out of a tail, as write-back does. */
export async function takePiece(tail, maxBytes: number, keepFrom?: number): Promise<Buffer> {
  const [position, piece] = [tail.start, Buffer.alloc(tail.pieceBytes(maxBytes))];
  if (tail.isInLog) await tail.copyFromLog(piece, 0, position, piece.length);
  else tail.copy(piece, 0, position, piece.length);
  tail.written(position + piece.length, keepFrom);
  return piece;
}
