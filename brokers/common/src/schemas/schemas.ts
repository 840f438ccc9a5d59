import {
  type CheckedRecord,
  type Counter,
  isStorageError,
  type Metrics,
  type SchemaCheck,
  type SchemaClient,
  type StorageAdapter,
  StorageError,
  type Topic,
} from '@robustmq/core';
import type { SchemaCopies } from '@robustmq/core/internal/archive';
import { SchemaMismatch } from '@robustmq/core/internal/broker';
import { servicesOf } from '@robustmq/core/internal/storage';
import { Lazy } from '../state/lazy.ts';
import type { SchemaRegistry } from './registry.ts';
import type { StoreOptions } from './store.ts';
import { hasSchema } from './topic-subjects.ts';
import { UsedSchemas } from './used-schemas.ts';

/** A node's entry point to schemas. Nothing is loaded, read or watched before the first use. */
export class Schemas implements SchemaCheck {
  readonly #options: StoreOptions;
  readonly #refused: Counter;
  readonly #timeouts: Counter;
  readonly #registry = new Lazy(() => this.#open());
  #copies: SchemaCopies | undefined;
  #used: UsedSchemas | undefined;
  readonly #closing = new AbortController();

  constructor(options: StoreOptions & { readonly metrics: Metrics }) {
    this.#options = { ...options, added: () => this.#copies?.writeNow() };
    this.#refused = options.metrics.counter(
      'robust_schema_refused_total',
      'Records that did not match the schema of their topic',
    );
    this.#timeouts = options.metrics.counter('robust_schema_timeouts_total', 'Schema checks of records that timed out');
  }

  /** @throws CLOSED, META_UNAVAILABLE */
  registry(): Promise<SchemaRegistry> {
    if (this.#closing.signal.aborted) return Promise.reject(new StorageError('CLOSED', 'the node is stopping'));
    return this.#registry.get();
  }

  /** From now on, each topic records which schemas have accepted its values without a schema id. */
  recordUsesIn(storage: StorageAdapter): void {
    this.#copies = servicesOf(storage).schemaCopies;
    this.#used = new UsedSchemas({ ...this.#options, storage, signal: this.#closing.signal });
  }

  check(topic: Topic, records: readonly CheckedRecord[], client?: SchemaClient): Promise<void> | undefined {
    return hasSchema(topic) ? this.#check(topic, records, client) : undefined;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await (await this.#registry.opened())?.close();
  }

  async #open(): Promise<SchemaRegistry> {
    const { SchemaRegistry } = await import('./registry.ts');
    const registry = await SchemaRegistry.open(this.#options);
    registry.records.onPlainValue = (topic, guid) => this.#used?.add(topic, guid);
    return registry;
  }

  async #check(topic: Topic, records: readonly CheckedRecord[], client: SchemaClient | undefined): Promise<void> {
    try {
      await (await this.registry()).records.check(topic, records, client);
    } catch (error) {
      if (error instanceof SchemaMismatch) this.#refused.value += error.misfits.length;
      else if (isStorageError(error, 'TIMEOUT')) this.#timeouts.value++;
      throw error;
    }
  }
}
