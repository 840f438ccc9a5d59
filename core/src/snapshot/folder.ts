/**
 * The snapshots of one cluster in a store. A cluster writes only under its own id, and a restored cluster gets a new
 * id.
 *
 *     <cluster>/manifests/<name>    written last: a snapshot exists once its manifest does
 *     <cluster>/data/<sha256>       record batches and lists, shared by all snapshots that have the same bytes
 *     <cluster>/packs/<...>         the same for scheduled snapshots: scheduled/packs.ts
 *     <cluster>/locks/<...>         lock.ts
 */

import { createHash, subtle } from 'node:crypto';
import type { BlobStore } from '../engine.ts';
import { isStorageError, RobustError } from '../runtime/errors.ts';
import { lruCache } from '../runtime/lru-cache.ts';
import { withGuessedOrigin } from '../topics/stored/carried-retention.ts';
import { DamageMarks, isDamage } from './damage-marks.ts';
import {
  type BlobRef,
  decodeManifest,
  encodeManifest,
  MAX_BLOB_BYTES,
  MAX_MANIFEST_BYTES,
  parse,
  type SavedSegment,
  type SavedTopic,
  SCHEDULED_NAME,
  SEGMENT_SHAPE,
  type Shape,
  SNAPSHOT_NAME,
  type SnapshotManifest,
  snapshotDamagedError,
  TOPIC_SHAPE,
} from './format.ts';

const PAGE_BYTES = 1024 * 1024;
/** A store reads only whole files, and neighboring shards have their chunks in the same packs. */
const CACHED_PACKS = 32;
const MAX_INLINE_HASH_BYTES = 256 * 1024;

export class SnapshotFolder {
  readonly store: BlobStore;
  readonly cluster: string;
  readonly marks: DamageMarks;
  /** Least recently used first. */
  readonly #packs = lruCache<string, Promise<Uint8Array | undefined>>(CACHED_PACKS);

  constructor(store: BlobStore, cluster: string) {
    this.store = store;
    this.cluster = cluster;
    this.marks = new DamageMarks(store, this.path('manifests'));
  }

  path(kind: 'manifests' | 'data' | 'packs' | 'locks', name = ''): string {
    return `${this.cluster}/${kind}/${name}`;
  }

  async names(): Promise<string[]> {
    return (await this.store.list(this.path('manifests'))).filter((name) => SNAPSHOT_NAME.test(name));
  }

  /** @throws SNAPSHOT_UNKNOWN, SNAPSHOT_DAMAGED, FORMAT_TOO_NEW */
  manifest(name: string): Promise<SnapshotManifest> {
    return this.#markIfDamaged(SCHEDULED_NAME.test(name) ? 'packs' : 'data', this.peekManifest(name));
  }

  /** Leaves no damage mark. */
  async peekManifest(name: string): Promise<SnapshotManifest> {
    const path = this.path('manifests', name);
    const bytes = await this.store.get(path, MAX_MANIFEST_BYTES);
    if (bytes === undefined) throw unknownSnapshot(this.store, name);
    return { ...decodeManifest(bytes, path), name };
  }

  putManifest(manifest: SnapshotManifest): Promise<void> {
    return this.put(this.path('manifests', manifest.name), encodeManifest(manifest));
  }

  /** A write-once store refuses the retry of a put that it has applied. */
  async put(path: string, bytes: Uint8Array): Promise<void> {
    try {
      await this.store.put(path, bytes);
    } catch (error) {
      // after a disk error, a file that can be read may still not be durable
      if (isStorageError(error, 'IO_ERROR', 'DISK_FULL', 'STORE_UNAVAILABLE', 'TIMEOUT')) throw error;
      const stored = await this.store.get(path, bytes.length + 1).catch(() => undefined);
      if (stored === undefined || Buffer.compare(stored, bytes) !== 0) throw error;
    }
  }

  /** Marks a damaged file in the store, if it may write there. @throws SNAPSHOT_DAMAGED */
  async blob(ref: BlobRef): Promise<Uint8Array> {
    const { sha256, bytes, pack, at = 0 } = ref;
    const path = pack === undefined ? this.path('data', sha256) : this.path('packs', pack);
    const reading = pack === undefined ? this.store.get(path, bytes + 1) : this.#pack(path, ref);
    const file = await this.#markIfDamaged(fileOf(ref), reading);
    const found = pack === undefined ? file : file?.subarray(at, at + bytes);
    if (found !== undefined && (await sha256Of(found)) === sha256) return found;
    await this.marks.add(fileOf(ref));
    throw snapshotDamagedError(path, found === undefined ? 'is missing' : 'does not match its checksum');
  }

  /** @throws SNAPSHOT_DAMAGED */
  async *list<T>(pages: readonly BlobRef[], shape: Shape<T>): AsyncGenerator<T> {
    for (const page of pages) {
      const bytes = await this.#markIfDamaged(page.pack === undefined ? 'data' : 'packs', this.blob(page));
      const lines = new TextDecoder().decode(bytes).split('\n');
      for (const line of lines.slice(0, -1)) yield parse(line, shape, this.path('data', page.sha256));
    }
  }

  async *topics({ topics }: SnapshotManifest): AsyncGenerator<SavedTopic> {
    for await (const topic of this.list(topics, TOPIC_SHAPE)) yield withGuessedOrigin(topic);
  }

  /** A topic's segments, grouped by shard. @throws SNAPSHOT_DAMAGED */
  async segments({ segments }: SavedTopic): Promise<Map<number, SavedSegment[]>> {
    const byShard = new Map<number, SavedSegment[]>();
    for await (const segment of this.list(segments, SEGMENT_SHAPE)) {
      const own = byShard.get(segment.shard) ?? [];
      own.push(segment);
      byShard.set(segment.shard, own);
    }
    for (const own of byShard.values()) own.sort((a, b) => a.base - b.base);
    return byShard;
  }

  /**
   * The names of the files that a snapshot needs.
   * @param byPage remembers those of each page of segments, which snapshots share
   */
  async *files(manifest: SnapshotManifest, byPage: Map<string, string[]>): AsyncGenerator<string[]> {
    yield [...manifest.rows, ...manifest.topics].map(fileOf);
    for await (const topic of this.topics(manifest))
      for (const page of topic.segments) {
        yield [fileOf(page)];
        if (!byPage.has(page.sha256)) {
          const segments = await Array.fromAsync(this.list([page], SEGMENT_SHAPE));
          byPage.set(page.sha256, [...new Set(segments.flatMap(({ chunks }) => chunks.map(fileOf)))]);
        }
        yield byPage.get(page.sha256) ?? [];
      }
  }

  #markIfDamaged<T>(file: string, reading: Promise<T>): Promise<T> {
    return reading.catch(async (error: unknown) => {
      if (isDamage(error)) await this.marks.add(file);
      throw error;
    });
  }

  #pack(path: string, { at }: BlobRef): Promise<Uint8Array | undefined> {
    const found = this.#packs.get(path) ?? this.store.get(path, MAX_BLOB_BYTES);
    // the blob is alone in its file
    if (at === undefined) return found;
    this.#packs.set(path, found);
    found.catch(() => this.#packs.delete(path));
    return found;
  }
}

export function fileOf(ref: BlobRef): string {
  return ref.pack ?? ref.sha256;
}

/** Writes blobs, skipping those that are already stored and not known to be damaged. */
export class BlobWriter {
  newBytes = 0;
  readonly #folder: SnapshotFolder;
  readonly #stored: Set<string>;

  constructor(folder: SnapshotFolder, stored: Iterable<string>) {
    this.#folder = folder;
    this.#stored = new Set(stored);
  }

  hasAll(blobs: readonly BlobRef[]): boolean {
    return blobs.every(({ sha256 }) => this.#stored.has(sha256) && !this.#folder.marks.found.has(sha256));
  }

  async put(bytes: Uint8Array): Promise<BlobRef> {
    const sha256 = await sha256Of(bytes);
    const ref = { sha256, bytes: bytes.length };
    if (!this.hasAll([ref])) {
      await this.#folder.put(this.#folder.path('data', sha256), bytes);
      this.#stored.add(sha256);
      this.#folder.marks.found.delete(sha256);
      this.newBytes += bytes.length;
    }
    return ref;
  }

  /** Writes each item as a line of JSON, split into pages. */
  async putList(items: AsyncIterable<object> | Iterable<object>): Promise<BlobRef[]> {
    const pages: BlobRef[] = [];
    let text = '';
    for await (const item of items) {
      text += `${JSON.stringify(item)}\n`;
      if (text.length < PAGE_BYTES) continue;
      pages.push(await this.put(Buffer.from(text)));
      text = '';
    }
    return text === '' ? pages : [...pages, await this.put(Buffer.from(text))];
  }
}

export function unknownSnapshot({ where }: BlobStore, name: string): RobustError {
  return new RobustError('SNAPSHOT_UNKNOWN', `there is no snapshot ${name} in ${where}`, {
    hint: '`robust-server snapshot ls` lists the available snapshots',
  });
}

/** Hashes without blocking the event loop. */
export async function sha256Of(bytes: Uint8Array): Promise<string> {
  if (bytes.length <= MAX_INLINE_HASH_BYTES) return createHash('sha256').update(bytes).digest('hex');
  // the bytes are never backed by a SharedArrayBuffer, so the cast is safe
  return Buffer.from(await subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)).toString('hex');
}
