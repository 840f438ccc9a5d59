import { durable } from '../check.ts';
import { METHODS, MISSING } from '../items/item.ts';
import { ItemLedger } from '../items/item-ledger.ts';
import type { KeyValueClient } from './key-value-client.ts';
import type { StoreCheck } from './store-check.ts';

const ITEMS = 48;
const ITEM_BYTES = 256 * 1024;
const REWRITES = 48;

/** Old data stays, while the files that hold later changes to it fill with garbage, and so are compacted first. */
export const churnCheck: StoreCheck<KeyValueClient> = {
  id: 'KV-022',
  area: 'durability',
  promise: 'keep deletes and overwrites of old keys after many later writes, across close() and open()',
  why: 'A compaction that drops a deletion, or orders files wrongly, brings an old value back at the next start.',
  timeoutMs: 180_000,
  isLong: true,
  claimed: durable,
  async run(connections, { effort }) {
    const store = await connections.open();
    const ledger = new ItemLedger(METHODS.KV);
    const itemOf = (name: string) => store.fit({ name, parts: 4, partBytes: ITEM_BYTES / 4 });
    const old = Array.from({ length: Math.ceil(ITEMS * effort) }, (_, i) => itemOf(`old-${i}`));
    const hot = itemOf('hot');
    const churn = async (): Promise<void> => {
      for (let i = 0; i < REWRITES * effort; i++) await ledger.write(store, hot);
    };
    for (const item of old) await ledger.write(store, item);
    await churn();
    for (const [i, item] of old.entries())
      if (i % 8 === 0) await ledger.write(store, item, undefined, i % 16 === 0 ? MISSING : undefined);
    await churn();
    await ledger.verify(store, 'after many later writes');
    await connections.close();
    await ledger.verify(await connections.open(), 'after many later writes, close() and open()');
  },
};
