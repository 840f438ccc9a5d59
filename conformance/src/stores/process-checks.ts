import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { MemoryMeta } from '@robustmq/core/testing';
import { durable, type EngineTrial, moduleOf } from '../check.ts';
import { diskChecks } from '../faults-os/disk-checks.ts';
import { type ItemProcess, type Site, verifySite, withProcess } from '../faults-os/item-process.ts';
import { type Item, METHODS, type Series } from '../items/item.ts';
import { ItemLedger, succeeds } from '../items/item-ledger.ts';
import type { Client } from './client.ts';
import type { Connections, StoreCheck } from './store-check.ts';

/** Checks that run the store in a child process. */
export function processChecks(series: Series): StoreCheck<Client>[] {
  const siteOf = (connections: Connections<Client>, { harness }: EngineTrial): Site => ({
    series,
    module: moduleOf(harness),
    target: connections.target(),
    meta: new MemoryMeta(),
    ledger: new ItemLedger(METHODS[series]),
    open: () => connections.close().then(() => connections.open()),
  });
  return [
    ...diskChecks({ writes: `${series}-017`, syncs: `${series}-018`, calls: `${series}-019` }).map(
      (check): StoreCheck<Client> => ({
        ...check,
        run: (connections, trial) => check.run(siteOf(connections, trial), trial),
      }),
    ),
    {
      id: `${series}-020`,
      area: 'process',
      promise: `keep all or none of the largest ${METHODS[series].write}, with the longest keys, after kill -9`,
      why: 'Clients split or stream large writes, and a log may record lengths in too few bits. Small tests show neither.',
      timeoutMs: 180_000,
      isLong: true,
      claimed: durable,
      run: (connections, trial) => killLargeWrites(siteOf(connections, trial), trial),
    },
  ];
}

async function killLargeWrites(site: Site, { random }: EngineTrial): Promise<void> {
  const { ledger } = site;
  const largest = (child: ItemProcess, name: string, parts: number): Promise<Item> =>
    child.call('fit', { name, parts, partBytes: Number.POSITIVE_INFINITY, hasLongKeys: true });
  const writeMs = await withProcess(site, async (child) => {
    if (site.series === 'KV') await ledger.write(child, await largest(child, 'value', 1));
    const item = await largest(child, 'completed', Number.POSITIVE_INFINITY);
    const from = systemClock.monotonic();
    await ledger.write(child, item);
    return systemClock.monotonic() - from;
  });
  await withProcess(site, async (child) => {
    const item = await largest(child, 'interrupted', Number.POSITIVE_INFINITY);
    const calls = [ledger.write(child, item, 'before kill -9'), child.call('dieOnSight', item)];
    // a store that blocks its thread cannot be read during the write, so it is killed by time
    await settlesWithin(systemClock, writeMs * (0.6 + 0.3 * random.next()), Promise.race(calls.map(succeeds)));
  });
  await verifySite(site, 'after kill -9');
}
