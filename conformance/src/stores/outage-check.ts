import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import { systemClock } from '@robustmq/core';
import { errorMessage, settlesWithin } from '@robustmq/core/internal';
import { NotClaimed } from '../check.ts';
import type { FlakyLink } from '../faults-net/flaky-link.ts';
import type { Client } from './client.ts';
import type { StoreCheck } from './store-check.ts';

const OUTAGE_MS = 200;
const RETRY_MS = 50;
const RECONNECT_MS = 20_000;

export function outageCheck(series: string, writer: string, lister: string): StoreCheck<Client> {
  return {
    id: `${series}-014`,
    area: 'faults',
    promise: 'never hide a failed request, and work again afterwards, if it uses a service',
    why: 'A catch block that takes every error for "not found" turns a short outage into lost data.',
    timeoutMs: 120_000,
    isLong: true,
    async run(connections, { harness }) {
      const { link } = harness;
      if (link === undefined || harness.configOnLink === undefined) throw new NotClaimed('it uses no service');
      const store = await connections.open(1, await harness.configOnLink());
      await store.writeVersion(1);

      const versions = await duringOutage(link, () => store.readVersions());
      assert.ok(!versions?.includes(0), 'get() returned undefined when its request failed; it must throw');
      await readAfterOutage(store);

      const isEmpty = await duringOutage(link, () => store.isEmpty());
      assert.ok(!isEmpty, `${lister} returned nothing when its request failed; it must throw`);
      await readAfterOutage(store);

      const isWritten = await duringOutage(link, () => store.writeVersion(2).then(() => true));
      const [found] = await readAfterOutage(store);
      assert.ok(!isWritten || found === 2, `${writer} resolved although its request failed; it must throw`);
    },
  };
}

/** @returns `undefined` if the call failed. A client may instead wait for the service, and then succeed. */
async function duringOutage<T>(link: FlakyLink, method: () => Promise<T>): Promise<T | undefined> {
  link.fail(1, { how: 'refuse', every: 1 });
  const result = method().catch(() => undefined);
  await settlesWithin(systemClock, OUTAGE_MS, result);
  link.heal();
  return await result;
}

async function readAfterOutage(store: Client): Promise<number[]> {
  for (const deadline = systemClock.monotonic() + RECONNECT_MS; ; await setTimeout(RETRY_MS))
    try {
      return await store.readVersions();
    } catch (cause) {
      if (systemClock.monotonic() > deadline)
        throw new Error(`the store did not reconnect within ${RECONNECT_MS} ms: ${errorMessage(cause)}`, { cause });
    }
}
