import { type Meta, type MetaCommitResult, type MetaMutation, StorageError } from '@robustmq/core';
import type { ObjectStore } from './object-store.ts';

const MAX_RETRIES = 20;
/**
 * Mutations per round trip to Meta. The interface limits the size of a mutation, but not how many are sent together.
 */
const MUTATIONS_PER_COMMIT = 50;

/**
 * One process's connection to the store and Meta. It retries until the outcome is known, and is cut when the process
 * crashes.
 */
export class StoreConnection {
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
    await this.#withRetries(`put ${key}`, () => this.#store.putNew(key, bytes));
  }

  async get(key: string, at: number, bytes: number): Promise<Uint8Array> {
    const found = await this.#withRetries(`get ${key}`, () => this.#store.get(key, at, bytes));
    if (found !== undefined && found.length === bytes) return found;
    throw new StorageError('CORRUPT', `Object ${key} should hold ${bytes} bytes at ${at}`);
  }

  list(prefix: string): Promise<string[]> {
    return this.#withRetries('list', () => this.#store.list(prefix));
  }

  async delete(key: string): Promise<void> {
    await this.#withRetries(`delete ${key}`, () => this.#store.delete(key));
  }

  row(key: string): ReturnType<Meta['get']> {
    return this.#withRetries(`read ${key}`, () => this.#store.network.transmit(() => this.#meta.get(key)));
  }

  async rows(prefix: string, from?: string): Promise<{ readonly key: string; readonly value: Uint8Array }[]> {
    const found: { key: string; value: Uint8Array }[] = [];
    for (let after = from; ; after = found.at(-1)?.key) {
      const query = { prefix, ...(after === undefined ? {} : { after }) };
      const page = await this.#withRetries(`list ${prefix}`, () =>
        this.#store.network.transmit(() => this.#meta.list(query)),
      );
      found.push(...page.entries);
      if (!page.more) return found;
    }
  }

  /** Retries with the same id, so a lost reply is never mistaken for a rejection. */
  commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    return this.#withRetries('commit', () =>
      this.#store.network.transmit(() => this.#unlessCrashed(() => this.#meta.commit(mutation))),
    );
  }

  async commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    const results: MetaCommitResult[] = [];
    for (let at = 0; at < mutations.length; at += MUTATIONS_PER_COMMIT) {
      const some = mutations.slice(at, at + MUTATIONS_PER_COMMIT);
      const each = () => this.#store.network.transmit(() => this.#unlessCrashed(() => this.#meta.commitEach(some)));
      results.push(...(await this.#withRetries('commit pointers', each)));
    }
    return results;
  }

  async #withRetries<T>(what: string, call: () => Promise<T>): Promise<T> {
    for (let tries = 0; ; tries++) {
      try {
        return await this.#unlessCrashed(call);
      } catch (error) {
        if (!this.#cut && tries < MAX_RETRIES) continue;
        throw new StorageError('IO_ERROR', `Could not ${what}`, { cause: error, retryable: true });
      }
    }
  }

  async #unlessCrashed<T>(call: () => Promise<T>): Promise<T> {
    if (this.#cut) throw new Error('this process has crashed');
    return await call();
  }
}
