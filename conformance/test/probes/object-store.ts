import { BlobFile, type BlobLocation } from './blob-file.ts';
import { FlakyNetwork } from './flaky-network.ts';

/**
 * A fake object store with conditional puts, ranged reads and listing. Calls are reordered, and requests and replies
 * get lost.
 */
export class ObjectStore {
  readonly objects: Map<string, BlobLocation> = new Map();
  readonly #blobs: BlobFile;
  readonly network: FlakyNetwork;

  constructor(seed: number, dir: string) {
    this.#blobs = new BlobFile(dir);
    this.network = new FlakyNetwork(seed, 0.03);
  }

  /** @returns false if the key already exists */
  putNew(key: string, bytes: Uint8Array): Promise<boolean> {
    // copy, because the caller may reuse its buffer after the call
    const body = Uint8Array.from(bytes);
    return this.network.transmit(() => {
      if (this.objects.has(key)) return false;
      this.objects.set(key, this.#blobs.put(body));
      return true;
    });
  }

  get(key: string, at: number, bytes: number): Promise<Uint8Array | undefined> {
    return this.network.transmit(() => {
      const place = this.objects.get(key);
      if (place === undefined || at + bytes > place.bytes) return undefined;
      return this.#blobs.get({ at: place.at + at, bytes });
    });
  }

  delete(key: string): Promise<void> {
    return this.network.transmit(() => void this.objects.delete(key));
  }

  list(prefix: string): Promise<string[]> {
    return this.network.transmit(() => [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort());
  }
}
