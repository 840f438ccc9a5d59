import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { conformance } from '@robustmq/conformance';
import type { EngineContext } from '@robustmq/core';
import { afterEach, beforeEach, describe, it } from 'vitest';
import { defineKeyValueEngine, type KeyValueStore, type StoreLimits } from '../src/index.ts';
import { MemoryStore } from './memory-store.ts';

const MAX_HEAP_VALUE_BYTES = 4096;
const stores = new Map<string, MemoryStore>();
/** Large values are replaced by files, or the leak checks would count the stored data as the engine's memory. */
const files = new WeakMap<Uint8Array, string>();
let dir: string;
let fileCount = 0;

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'key-value-'));
});
afterEach(() => {
  stores.clear();
  rmSync(dir, { recursive: true });
});

for (const shared of [false, true]) {
  const defined = defineKeyValueEngine({
    name: shared ? 'shared' : 'embedded',
    version: '1.0.0',
    durability: 'pipeline',
    shared,
    open: (ctx) => open(ctx, shared ? { maxValueBytes: 100_000, maxBatchChanges: 100 } : {}),
  });
  // the checks of the store itself share no Meta
  const engine = { ...defined, store: { ...defined.store, open: async () => storeNamed('direct') } };
  conformance({ describe, it, engine, quick: process.env.ROBUST_CONFORMANCE_WHOLE === undefined });
}

/** Instances share a store if they share Meta. A simulated crash cuts Meta, and with it the writes to the store. */
async function open({ meta, random }: EngineContext, limits: StoreLimits): Promise<KeyValueStore> {
  if ((await meta.get('store')) === undefined)
    await meta.commit({ id: random.uuid(), puts: [{ key: 'store', value: Buffer.from(random.uuid()) }] });
  const store = storeNamed(String((await meta.get('store'))?.value));
  store.limits = limits;
  return {
    limits,
    get: (key) => store.get(key).then((value) => value && load(value)),
    range: async (range) => (await store.range(range)).map(([key, value]) => [key, load(value)]),
    async batch(changes, condition) {
      await meta.get('store');
      store.checkLimits(changes);
      return store.batch(
        changes.map((each) =>
          each.type === 'put' ? { ...each, key: unpooled(each.key), value: save(each.value) } : each,
        ),
        condition,
      );
    },
    close: () => store.close(),
  };
}

function storeNamed(name: string): MemoryStore {
  const store = stores.get(name) ?? new MemoryStore();
  stores.set(name, store);
  return store;
}

function save(value: Buffer): Buffer {
  if (value.length <= MAX_HEAP_VALUE_BYTES) return unpooled(value);
  const [placeholder, file] = [Buffer.alloc(1), join(dir, String(fileCount++))];
  writeFileSync(file, value);
  files.set(placeholder, file);
  return placeholder;
}

function load(value: Uint8Array): Uint8Array {
  const file = files.get(value);
  return file === undefined ? value : readFileSync(file);
}

function unpooled(bytes: Buffer): Buffer {
  return Buffer.from(new Uint8Array(bytes).buffer);
}
