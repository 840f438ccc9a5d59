import type { EngineDefinition } from '@robustmq/core';

/** A store on which an engine is measured, with baseline requests that transfer the same bytes directly. */
export interface ObjectsTarget {
  /** For example `MinIO on the same machine, client aws`. */
  readonly title: string;
  readonly definition: EngineDefinition;
  readonly config: Readonly<Record<string, unknown>>;
  /** Labels for `plainUpload` and `plainReads`. */
  readonly upload: string;
  readonly reads: string;
  /** Uploads the chunks without the engine. @returns the number of bytes uploaded */
  plainUpload(name: string, chunks: AsyncIterable<Uint8Array>): Promise<number>;
  /** Reads the largest object in the store in pieces, with the engine's read-ahead concurrency. @returns bytes */
  plainReads(): Promise<number>;
  stop(): Promise<void>;
}

/** Runs `read` over `bytes` in pieces, several at a time. */
export async function inPieces(
  bytes: number,
  { pieceBytes, readAheadPieces }: { readonly pieceBytes: number; readonly readAheadPieces: number },
  read: (at: number, bytes: number) => Promise<unknown>,
): Promise<number> {
  let next = 0;
  const worker = async (): Promise<void> => {
    for (let at = next; at < bytes; at = next) {
      next += pieceBytes;
      await read(at, Math.min(pieceBytes, bytes - at));
    }
  };
  await Promise.all(Array.from({ length: Math.max(1, readAheadPieces) }, worker));
  return bytes;
}
