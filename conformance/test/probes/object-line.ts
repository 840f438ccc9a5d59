import { type Meta, type MetaCommitResult, type MetaMutation, StorageError } from '@robustmq/core';
import type { ObjectStore } from './object-store.ts';

const TRIES = 20;
/**
 * Mutations per round trip to Meta. The interface limits the size of a mutation, but not how many are sent together.
 */
const TOGETHER = 50;

/**
 * One process's connection to the store and Meta. It retries until the outcome is known, and is cut when the process
 * crashes.
 */
export class Line {
  readonly #store: ObjectStore;
  readonly #meta: Meta;
  #cut = false;

  constructor(store: ObjectStore, meta: Meta) {
    this.#store = store;
    this.#meta = meta;
  }

  cut(): void {
    this.#cut = true;
  }

  /** Keys are unique to the writer, so an object found after a lost reply is the one that this call wrote. */
  async put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#again(`put ${key}`, () => this.#store.putNew(key, bytes));
  }

  async get(key: string, at: number, bytes: number): Promise<Uint8Array> {
    const found = await this.#again(`get ${key}`, () => this.#store.get(key, at, bytes));
    if (found !== undefined && found.length === bytes) return found;
    throw new StorageError('CORRUPT', `Object ${key} should hold ${bytes} bytes at ${at}`);
  }

  list(prefix: string): Promise<string[]> {
    return this.#again('list', () => this.#store.list(prefix));
  }

  async delete(key: string): Promise<void> {
    await this.#again(`delete ${key}`, () => this.#store.delete(key));
  }

  row(key: string): ReturnType<Meta['get']> {
    return this.#again(`read ${key}`, () => this.#store.weather.pass(() => this.#meta.get(key)));
  }

  async rows(prefix: string, from?: string): Promise<{ readonly key: string; readonly value: Uint8Array }[]> {
    const found: { key: string; value: Uint8Array }[] = [];
    for (let after = from; ; after = found.at(-1)?.key) {
      const asked = { prefix, ...(after === undefined ? {} : { after }) };
      const page = await this.#again(`list ${prefix}`, () => this.#store.weather.pass(() => this.#meta.list(asked)));
      found.push(...page.entries);
      if (!page.more) return found;
    }
  }

  /** Retries with the same id, so a lost reply is never mistaken for a rejection. */
  commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    return this.#again('commit', () => this.#store.weather.pass(() => this.#live(() => this.#meta.commit(mutation))));
  }

  async commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    const results: MetaCommitResult[] = [];
    for (let at = 0; at < mutations.length; at += TOGETHER) {
      const some = mutations.slice(at, at + TOGETHER);
      const each = () => this.#store.weather.pass(() => this.#live(() => this.#meta.commitEach(some)));
      results.push(...(await this.#again('commit pointers', each)));
    }
    return results;
  }

  async #again<T>(what: string, call: () => Promise<T>): Promise<T> {
    for (let tries = 0; ; tries++) {
      try {
        return await this.#live(call);
      } catch (error) {
        if (!this.#cut && tries < TRIES) continue;
        throw new StorageError('IO_ERROR', `Could not ${what}`, { cause: error, retryable: true });
      }
    }
  }

  async #live<T>(call: () => Promise<T>): Promise<T> {
    if (this.#cut) throw new Error('this process has crashed');
    return await call();
  }
}
