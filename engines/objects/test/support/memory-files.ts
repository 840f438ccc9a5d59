import type { CallOptions, FileStore, PutOptions } from '../../src/store/port.ts';
import { StoreError } from '../../src/store/port.ts';
import type { Bucket } from './bucket.ts';
import { MemoryStore, type MemoryStoreOptions } from './memory-store.ts';

/** The probabilities that a failed append is partly applied, and that a failed put leaves a file in the work folder. */
const TORN = 0.3;
const LEFT = 0.1;

/** A file store client. With faults enabled, appends can be torn and failed puts can leave files behind. */
export class MemoryFiles extends MemoryStore implements FileStore {
  readonly #files: Bucket;
  readonly #random: MemoryStoreOptions['random'];
  #folder: string | undefined;
  #named = 0;
  readonly #left = new Set<string>();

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
      if (this.#folder !== undefined && this.#random.next() < LEFT) {
        const key = `${this.#folder}${this.#named++}`;
        this.#files.put(key, new Uint8Array(1), options.uid);
        this.#left.add(key);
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
      const isTorn = this.weather.replyLost > 0 && this.#random.next() < this.weather.replyLost * TORN;
      this.#files.append(key, at, isTorn ? bytes.subarray(0, bytes.length * this.#random.next()) : bytes);
      if (isTorn) throw new StoreError('unreachable', 'the connection was cut', { mayBeApplied: true });
    });
  }

  get left(): number {
    return this.#left.size;
  }

  tidyUp(options: CallOptions = {}): Promise<void> {
    return this.request('DELETE', this.#folder ?? '', options, () => {
      for (const key of this.#left) this.#files.delete(key);
      this.#left.clear();
    });
  }

  deleteFolder(folder: string, options: CallOptions = {}): Promise<void> {
    return this.request('DELETE', folder, options, () => {
      for (const key of [...this.#files.objects.keys()]) if (key.startsWith(folder)) this.#files.delete(key);
    });
  }
}
