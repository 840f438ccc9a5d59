import assert from 'node:assert/strict';
import { METHODS, MISSING } from '../items/item.ts';
import { ItemLedger } from '../items/item-ledger.ts';
import { assertBytes, assertListed, binary } from './calls.ts';
import type { KeyValueClient } from './key-value-client.ts';
import type { ObjectClient } from './object-client.ts';
import type { StoreCheck } from './store-check.ts';

const COMMON = { area: 'limits', timeoutMs: 120_000, isLong: true } as const;
const MOST = Number.POSITIVE_INFINITY;
const LONG_KEYS = 'get() confused long keys that differ only at the end';

export const keyValueSizeCheck: StoreCheck<KeyValueClient> = {
  ...COMMON,
  id: 'KV-021',
  promise: 'handle the longest keys, and the largest batch() and range() that the library uses within its `limits`',
  why: 'Stores truncate keys, cap the parameters of a statement, and end a page after a number of bytes.',
  async run(connections) {
    const store = await connections.open();
    const keys = ['1', '2'].map((end) => store.longKey('key/', end));
    for (const [i, key] of keys.entries()) await store.batch([[key, binary(i + 1)]]);
    for (const [i, key] of keys.entries()) assertBytes(await store.get(key), binary(i + 1), LONG_KEYS);
    const after = (await store.range(`${keys[0]}\0`, 'key0', 9)).map(([key]) => key);
    assertListed(after, keys.slice(1), 'range() from the longest bound');

    const ledger = new ItemLedger(METHODS.KV);
    const item = store.fit({ name: 'many', parts: MOST, partBytes: 8, hasLongKeys: true });
    for (const version of [1, MISSING]) {
      await ledger.write(store, item, `with ${item.parts} changes`, version);
      await ledger.verify(store, 'afterwards');
    }

    const { maxRangeBytes, maxRangeEntries, maxValueBytes } = store.demands;
    const value = binary(Math.min(maxValueBytes, 512 * 1024));
    const count = Math.min(maxRangeEntries, Math.floor(maxRangeBytes / value.length));
    await store.batches(Array.from({ length: count }, (_, i) => [`page/${i}`, value]));
    const page = await store.range('page/', 'page0', count);
    assert.ok(page.length === count, `range() returned ${page.length} of ${count} values of ${value.length} bytes`);
    for (const [, found] of page) assertBytes(found, value, 'range() changed a value in a large page');
  },
};

export const objectSizeCheck: StoreCheck<ObjectClient> = {
  ...COMMON,
  id: 'OBJECT-021',
  promise: 'handle the longest keys, and the largest put() and get() that the library uses with its settings',
  why: 'File names and key columns have a maximum length, and clients switch to multipart uploads above a certain size.',
  async run(connections) {
    const store = await connections.open();
    const keys = ['1', '2'].map((end) => store.longKey('key/', end));
    for (const [i, key] of keys.entries()) await store.put(key, Buffer.of(i));
    for (const [i, key] of keys.entries()) {
      assertBytes(await store.get(key, 0, 1), Buffer.of(i), LONG_KEYS);
      assertListed(
        (await store.list(key)).map((entry) => entry.key),
        [key],
        'list() of the longest key',
      );
      await store.delete(key);
    }

    const ledger = new ItemLedger(METHODS.OBJECT);
    const item = store.fit({ name: 'largest', parts: 1, partBytes: MOST });
    await ledger.write(store, item);
    await ledger.verify(store, 'afterwards');
    const sizes = (await store.list('')).map(({ size }) => size).join();
    assert.ok(sizes === String(item.partBytes), `list() reported [${sizes}] after a put() of ${item.partBytes} bytes`);
  },
};
