import assert from 'node:assert/strict';
import { contentOf, type Item, MISSING, sizeOf, versionIn } from '../items/item.ts';
import { call, callForEach, shown } from './calls.ts';
import type { Client } from './client.ts';
import type { ObjectEntry, ObjectStore } from './ports.ts';

const VERSIONED = 'versioned';
const VERSION_DIGITS = 16;
const VERSIONED_BYTES = 640 * 1024;
const MAX_READ_BYTES = 16 * 1024 * 1024;
/** Protects the suite's own memory from very large settings. */
const MAX_OBJECT_BYTES = 256 * 1024 * 1024;
/** For headers. It is odd, so that the last part of an upload is not full. */
const OVERHEAD_BYTES = 1001;

/** The library's settings that bound an object: a write-ahead object holds up to a whole window. */
interface SizeSettings {
  readonly windowBytes?: number;
  readonly partBytes?: number;
}

/** A client that retries may start its listing again a few times. */
const MAX_LISTING_REPEATS = 25;

/** Calls the author's store under a prefix, and checks the types of its results. */
export class ObjectClient implements Client {
  readonly #store: ObjectStore;
  readonly #root: string;
  readonly #maxBytes: number;
  readonly #written = new Set<string>([VERSIONED]);
  #lastCall = new AbortController();

  constructor(store: ObjectStore, root: string, { windowBytes = 0, partBytes = MAX_READ_BYTES }: SizeSettings) {
    this.#maxBytes = Math.min(MAX_OBJECT_BYTES, Math.max(windowBytes, partBytes)) + OVERHEAD_BYTES;
    this.#store = store;
    this.#root = root;
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    this.#written.add(key);
    await call(`put() of "${key}"`, () => this.#store.put(this.#root + key, bytes, this.#newSignal()));
  }

  async get(key: string, offset: number, length: number): Promise<Uint8Array | undefined> {
    const bytes = await call(`get() of "${key}"`, () =>
      this.#store.get(this.#root + key, { offset, length }, this.#newSignal()),
    );
    if (bytes === undefined || bytes instanceof Uint8Array) return bytes;
    assert.fail(`get() returned ${shown(bytes)}; it must return bytes, or undefined for a missing object`);
  }

  async delete(key: string): Promise<void> {
    await call(`delete() of "${key}"`, () => this.#store.delete(this.#root + key, this.#newSignal()));
  }

  async list(prefix: string): Promise<ObjectEntry[]> {
    const entries: ObjectEntry[] = [];
    const keys = new Set<unknown>();
    const isLooping = (): boolean => entries.length > MAX_LISTING_REPEATS * keys.size;
    await call(`list() of "${prefix}"`, async () => {
      const listing = this.#store.list(this.#root + prefix, this.#newSignal());
      if (listing instanceof Promise) {
        await listing;
        assert.fail('list() returned a promise instead of an async iterable; declare it as `async *list`');
      }
      for await (const entry of listing) {
        entries.push(entry);
        keys.add(entry?.key ?? entry);
        if (isLooping()) break;
      }
    });
    assert.ok(!isLooping(), `list() of "${prefix}" yielded the same objects again and again; ask for the next page`);
    return entries.map((entry) => {
      if (typeof entry?.key !== 'string' || typeof entry.size !== 'number')
        assert.fail(`list() yielded ${shown(entry)} instead of { key: string, size: number }`);
      const { key } = entry;
      assert.ok(
        key.startsWith(this.#root),
        `list() yielded "${key}", which does not start with "${this.#root}${prefix}"`,
      );
      return { ...entry, key: key.slice(this.#root.length) };
    });
  }

  /** Aborts the signal of the latest call, as the library does after `requestTimeoutMs`. */
  abortLastCall(): void {
    this.#lastCall.abort();
  }

  /** Shaped like the key of a part of a segment with the longest id. With the root, it has 250 characters. */
  longKey(start: string, end: string): string {
    return `${start.padEnd(22, 'c')}/seg/${'i'.repeat(128)}/${end.padStart(75, '0')}`;
  }

  fit(item: Item): Item {
    return { ...item, parts: 1, partBytes: Math.min(sizeOf(item), this.#maxBytes) };
  }

  async write(item: Item, version: number): Promise<void> {
    if (version === MISSING) await this.delete(this.#keyOf(item));
    else await this.put(this.#keyOf(item), contentOf(item, version));
  }

  async read(item: Item): Promise<number> {
    const key = this.#keyOf(item);
    this.#written.add(key); // perhaps by another process
    const parts: Uint8Array[] = [];
    for (let at = 0; at < sizeOf(item); at += MAX_READ_BYTES) {
      const part = await this.get(key, at, Math.min(MAX_READ_BYTES, sizeOf(item) - at));
      if (part !== undefined) parts.push(part);
      if (part?.length !== MAX_READ_BYTES) break;
    }
    return versionIn(item, parts);
  }

  async has(item: Item): Promise<boolean> {
    return (await this.list(this.#keyOf(item))).some(({ key }) => key === this.#keyOf(item));
  }

  async writeVersion(version: number): Promise<void> {
    await this.put(VERSIONED, Buffer.alloc(VERSIONED_BYTES, String(version).padEnd(VERSION_DIGITS)));
  }

  async readVersions(): Promise<number[]> {
    const bytes = await this.get(VERSIONED, 0, VERSIONED_BYTES);
    if (bytes === undefined) return [0];
    const head = Buffer.from(bytes.subarray(0, VERSION_DIGITS));
    const isWhole = bytes.length === VERSIONED_BYTES && Buffer.alloc(VERSIONED_BYTES, head).equals(bytes);
    assert.ok(isWhole, 'put() is not atomic: get() returned part of an object, or parts of two');
    return [Number(head.toString())];
  }

  async deleteVersion(): Promise<void> {
    await this.delete(VERSIONED);
  }

  async cleanUp(): Promise<void> {
    await callForEach([...this.#written], (key) => this.delete(key));
  }

  async close(): Promise<void> {
    await call('close()', () => this.#store.close?.());
  }

  #newSignal(): AbortSignal {
    this.#lastCall = new AbortController();
    return this.#lastCall.signal;
  }

  #keyOf({ name, hasLongKeys }: Item): string {
    return hasLongKeys ? this.longKey(name, '') : name;
  }
}
