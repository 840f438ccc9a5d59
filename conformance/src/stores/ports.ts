/**
 * The two short interfaces, which `@robustmq/engine-key-value` and `@robustmq/engine-objects` document. They are
 * repeated here so that the suite depends on neither package.
 */
import type { EngineContext, EngineDefinition } from '@robustmq/core';

export interface KeyValueStore {
  get(key: Buffer): Promise<Uint8Array | undefined>;
  range(range: { gte: Buffer; lt: Buffer; limit: number }): Promise<readonly (readonly [Uint8Array, Uint8Array])[]>;
  batch(changes: readonly Change[], condition?: { key: Buffer; value: Buffer | undefined }): Promise<unknown>;
  clear?(range: { gte: Buffer; lt: Buffer }): Promise<unknown>;
  close(): Promise<unknown>;
}

/** The most that the library asks of a key-value store in one call, within the store's declared limits. */
export interface Demands {
  readonly maxKeyBytes: number;
  readonly maxValueBytes: number;
  readonly maxBatchChanges: number;
  readonly maxBatchBytes: number;
  readonly maxRangeEntries: number;
  readonly maxRangeBytes: number;
}

export type Change =
  | { readonly type: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly type: 'del'; readonly key: Buffer };

export interface ObjectStore {
  put(key: string, bytes: Uint8Array, signal: AbortSignal): Promise<void>;
  get(key: string, range: { offset: number; length: number }, signal: AbortSignal): Promise<Uint8Array | undefined>;
  delete(key: string, signal: AbortSignal): Promise<void>;
  list(prefix: string, signal: AbortSignal): AsyncIterable<ObjectEntry>;
  close?(): unknown;
}

export interface ObjectEntry {
  readonly key: string;
  readonly size: number;
  readonly modifiedAt?: number;
}

export type DeclaredStore =
  | {
      readonly kind: 'key-value';
      open(ctx: EngineContext): KeyValueStore | Promise<KeyValueStore>;
      demands?(store: KeyValueStore): Demands;
    }
  | { readonly kind: 'object-store'; open(ctx: EngineContext): ObjectStore | Promise<ObjectStore> };

/** The author's store, if the engine was made by `defineKeyValueEngine` or `defineObjectEngine`. */
export function declaredStore(definition: EngineDefinition & { store?: DeclaredStore }): DeclaredStore | undefined {
  const { store } = definition;
  return store?.kind === 'key-value' || store?.kind === 'object-store' ? store : undefined;
}
