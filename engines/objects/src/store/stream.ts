import type { PartBuffers } from './part-buffers.ts';

export interface StreamTarget {
  readonly partBytes: number;
  /** An upper estimate of the stream's size. It saves memory if that is less than a part. */
  readonly expectedBytes?: number | undefined;
  readonly partsAtOnce: number;
  readonly buffers: PartBuffers;
  /** Whether an uploaded part's buffer may be reused. False if a failed attempt may still be sending it. */
  canReuseBuffers(): boolean;
  /** Puts the whole stream if it is smaller than one part. */
  whole(body: readonly Uint8Array[]): Promise<void>;
  begin(): Promise<string>;
  part(upload: string, part: number, body: readonly Uint8Array[]): Promise<string>;
  complete(upload: string, parts: readonly string[]): Promise<void>;
  abort(upload: string): Promise<void>;
}

/**
 * Uploads a stream in concurrent parts. Memory holds only the parts in flight and the one being filled.
 * @returns the number of bytes
 */
export async function putStream(chunks: AsyncIterable<Uint8Array>, target: StreamTarget): Promise<number> {
  const upload = new StreamUpload(target);
  try {
    const { expectedBytes = target.partBytes, partBytes } = target;
    let part = expectedBytes < partBytes ? new Part(Buffer.allocUnsafeSlow(expectedBytes)) : upload.emptyPart();
    for await (const chunk of chunks) {
      for (let from = 0; from < chunk.length;) {
        from += part.fill(chunk, from);
        if (!part.isFull) continue;
        const full = part;
        const isWholePart = full.buffer.length === partBytes;
        if (isWholePart) await upload.put(full);
        part = upload.emptyPart();
        if (!isWholePart) part.fill(full.body, 0);
      }
    }
    return await upload.finish(part);
  } catch (error) {
    await upload.abort();
    throw error;
  }
}

/** A part has its own buffer, because the source may reuse its chunks and a part is resent after a failure. */
class Part {
  readonly buffer: Buffer;
  #used = 0;

  constructor(buffer: Buffer) {
    this.buffer = buffer;
  }

  get isFull(): boolean {
    return this.#used === this.buffer.length;
  }

  get body(): Uint8Array {
    return this.buffer.subarray(0, this.#used);
  }

  fill(chunk: Uint8Array, from: number): number {
    const bytes = Math.min(chunk.length - from, this.buffer.length - this.#used);
    this.buffer.set(chunk.subarray(from, from + bytes), this.#used);
    this.#used += bytes;
    return bytes;
  }
}

class StreamUpload {
  readonly #target: StreamTarget;
  #upload: string | undefined;
  readonly #etags: string[] = [];
  readonly #inFlight = new Set<Promise<void>>();
  #failure: { readonly error: unknown } | undefined;
  #parts = 0;
  #bytes = 0;

  constructor(target: StreamTarget) {
    this.#target = target;
  }

  emptyPart(): Part {
    return new Part(this.#target.buffers.take(this.#target.partBytes));
  }

  async put(part: Part): Promise<void> {
    this.#upload ??= await this.#target.begin();
    const { body } = part;
    const index = this.#parts++;
    this.#bytes += body.length;
    const uploading = this.#target
      .part(this.#upload, index + 1, [body])
      .then(
        (etag) => {
          this.#etags[index] = etag;
          this.#release(part);
        },
        (error: unknown) => {
          this.#failure ??= { error };
        },
      )
      .finally(() => void this.#inFlight.delete(uploading));
    this.#inFlight.add(uploading);
    if (this.#inFlight.size >= this.#target.partsAtOnce) await Promise.race(this.#inFlight);
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  async finish(rest: Part): Promise<number> {
    if (this.#upload === undefined) {
      await this.#target.whole([rest.body]);
      this.#release(rest);
      return rest.body.length;
    }
    if (rest.body.length > 0) await this.put(rest);
    await Promise.all(this.#inFlight);
    if (this.#failure !== undefined) throw this.#failure.error;
    await this.#target.complete(this.#upload, this.#etags);
    return this.#bytes;
  }

  /** If the abort fails too, the upload is found later through the row that records its id. */
  async abort(): Promise<void> {
    await Promise.all(this.#inFlight);
    if (this.#upload !== undefined) await this.#target.abort(this.#upload).catch(() => {});
  }

  #release({ buffer }: Part): void {
    if (buffer.length === this.#target.partBytes && this.#target.canReuseBuffers())
      this.#target.buffers.release(buffer);
  }
}
