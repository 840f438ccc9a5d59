import { createCipheriv, createHash } from 'node:crypto';

/** The data of one atomic write: a batch of keys, an object or a segment. Each write stores another version of it. */
export interface Item {
  readonly name: string;
  /** The number of keys or record batches. */
  readonly parts: number;
  /** At least 8. */
  readonly partBytes: number;
  readonly hasLongKeys?: boolean;
  /** The last key depends on whether the version is odd, so the next version both puts and deletes. */
  readonly isMixed?: boolean;
}

export const MISSING = 0;
export const DAMAGED = -1;

/** Lets one fault check drive a key-value store, an object store or a whole engine. */
export interface ItemStore {
  /** Shrinks an item to what one write may hold. */
  fit(item: Item): Item;
  /** The version {@link MISSING} deletes the item. */
  write(item: Item, version: number): Promise<void>;
  /** @returns the stored version, {@link MISSING} or {@link DAMAGED} */
  read(item: Item): Promise<number>;
  /** Looks for the item with the method that `read` does not use. */
  has(item: Item): Promise<boolean>;
  close(): Promise<void>;
}

/** The author's methods behind those of an {@link ItemStore}, for messages. */
export type Methods = Readonly<Record<'write' | 'delete' | 'read' | 'has', string>>;

export type Series = 'KV' | 'OBJECT' | 'SHARD';

export const METHODS: Readonly<Record<Series, Methods>> = {
  KV: { write: 'batch()', delete: 'batch()', read: 'range()', has: 'get()' },
  OBJECT: { write: 'put()', delete: 'delete()', read: 'get()', has: 'list()' },
  SHARD: { write: 'append() or ingest()', delete: 'delete()', read: 'recover() or read()', has: 'list()' },
};

export function sizeOf({ parts, partBytes }: Item): number {
  return parts * partBytes;
}

/** The version, followed by bytes that cannot be compressed, so that a store has to write at least as many. */
export function contentOf(item: Item, version: number): Buffer {
  const key = createHash('sha256').update(`${item.name} ${version}`).digest();
  const content = createCipheriv('aes-256-ctr', key, Buffer.alloc(16)).update(Buffer.alloc(sizeOf(item)));
  content.writeUInt32BE(version);
  return content;
}

export function partsOf(item: Item, version: number): Buffer[] {
  const content = contentOf(item, version);
  return Array.from({ length: item.parts }, (_, i) => content.subarray(i * item.partBytes, (i + 1) * item.partBytes));
}

export function versionIn(item: Item, parts: readonly Uint8Array[]): number {
  if (parts.length === 0) return MISSING;
  const found = Buffer.concat(parts);
  if (found.length !== sizeOf(item)) return DAMAGED;
  return found.equals(contentOf(item, found.readUInt32BE())) ? found.readUInt32BE() : DAMAGED;
}

export function describeVersion(version: number): string {
  if (version === DAMAGED) return 'partial or wrong data';
  return version === MISSING ? 'no data' : `write ${version}`;
}
