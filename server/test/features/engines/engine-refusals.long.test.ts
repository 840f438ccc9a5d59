import { StorageError, systemRandom } from '@robustmq/core';
import { expect, test } from 'vitest';
import { probeStore } from '../../../src/node/probe-store.ts';
import { withNodes } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { urlOf } from '../../support/node-fixture.ts';

test("settings that the engine's schema rejects are the caller's fault", () =>
  withStore((store) =>
    withNodes(undefined, async ({ start }) => {
      const node = await start(1, `engineTemplates.s3=${JSON.stringify(connectionTo(store))}`);
      for (const settings of [
        {},
        { bucket: 'archive', requestBudget: { putsPerHour: 1 } },
        { bucket: 'archive', prices: { typo: 1 } },
      ]) {
        const response = await fetch(`${urlOf(node)}/api/v1/added-engines`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ name: 'cold', use: 's3', settings }),
        });
        expect([response.status, (await response.json()).code]).toEqual([400, expect.stringMatching(/^CONFIG_/)]);
      }
    }),
  ));

test('a probe that times out does not recommend the timeout that it overrides', async () => {
  const hint = 'The store is slow or down: check it, or raise requestTimeoutMs';
  const put = () => Promise.reject(new StorageError('STORE_UNAVAILABLE', 'no answer', { hint }));
  const definition = { openProbe: async () => ({ put, close: async () => {} }) };
  await expect(probeStore({ name: 'cold', config: {}, definition }, { random: systemRandom })).rejects.toMatchObject({
    hint: 'The store is slow or down: check it and the endpoint',
  });
});
