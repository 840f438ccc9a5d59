import type { CallOptions, FileStore, PutOptions } from '../../src/store/port.ts';
import { StoreError } from '../../src/store/port.ts';
import type { Bucket } from './bucket.ts';
import { MemoryStore, type MemoryStoreOptions } from './memory-store.ts';

/** The probabilities that a failed append is partly applied, and that a failed put leaves a file in the work folder. */
const TORN_APPEND_PROBABILITY = 0.3;
const LEFTOVER_PROBABILITY = 0.1;

/** A file store client. With faults enabled, appends can be torn and failed puts can leave files behind. */
export class MemoryFiles extends MemoryStore implements FileStore {
  readonly #files: Bucket;
  readonly #random: MemoryStoreOptions['random'];
  #folder: string | undefined;
  #nextFileNumber = 0;
  readonly #leftovers = new Set<string>();

  constructor(options: MemoryStoreOptions) {
    super(options);
    this.#files = options.bucket;
    this.#random = options.random;
  }

  workIn(folder: string): void {
    this.#folder = folder;
  }

  override async put(key: string, body: readonly Uint8Array[], options: PutOptions): Promise<void> {
    try {
      await super.put(key, body, options);
    } catch (error) {
      if (this.#folder !== undefined && this.#random.next() < LEFTOVER_PROBABILITY) {
        const key = `${this.#folder}${this.#nextFileNumber++}`;
        this.#files.put(key, new Uint8Array(1), options.uid);
        this.#leftovers.add(key);
      }
      throw error;
    }
  }

  async append(
    key: string,
    at: number,
    body: readonly Uint8Array[] | AsyncIterable<Uint8Array>,
    options: CallOptions = {},
  ): Promise<void> {
    const chunks: Uint8Array[] = [];
    // the source may reuse its chunks
    for await (const chunk of body) chunks.push(Uint8Array.prototype.slice.call(chunk));
    const bytes = Buffer.concat(chunks);
    await this.request('PUT', key, options, () => {
      const isTorn =
        this.weather.replyLost > 0 && this.#random.next() < this.weather.replyLost * TORN_APPEND_PROBABILITY;
      this.#files.append(key, at, isTorn ? bytes.subarray(0, bytes.length * this.#random.next()) : bytes);
      if (isTorn) throw new StoreError('unreachable', 'the connection was cut', { mayBeApplied: true });
    });
  }

  get left(): number {
    return this.#leftovers.size;
  }

  tidyUp(options: CallOptions = {}): Promise<void> {
    return this.request('DELETE', this.#folder ?? '', options, () => {
      for (const key of this.#leftovers) this.#files.delete(key);
      this.#leftovers.clear();
    });
  }

  deleteFolder(folder: string, options: CallOptions = {}): Promise<void> {
    return this.request('DELETE', folder, options, () => {
      for (const key of [...this.#files.objects.keys()]) if (key.startsWith(folder)) this.#files.delete(key);
    });
  }
}
