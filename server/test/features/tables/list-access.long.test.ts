import { expect, test } from 'vitest';
import { errorOf, run, withNodes } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';

test('a table in a store that denies listing is refused or reported, with the name of the permission', () =>
  withStore((store) =>
    withNodes(undefined, async ({ start }) => {
      store.deniesListing = true;
      // a denied request is retried for this long
      const lake = { ...connectionTo(store), bucket: 'archive', patienceMs: 1000 };
      const rules = 'topics=[{ match: ruled, table: { to: lake } }]';
      const node = await start(1, `engines.lake=${JSON.stringify(lake)}`, rules);
      for (const name of ['plain', 'ruled']) await run(node, `pub ${name} one`);
      for (const line of ['topic create orders', 'topic alter plain'])
        expect(await errorOf(node, `${line} --table-to lake`)).toMatch(/^TOPIC_INVALID.*s3:ListBucket/);
      expect([node.storage.topic('orders'), node.storage.topic('plain').settings.table]).toEqual([
        undefined,
        undefined,
      ]);
      await expect
        .poll(() => node.status().warnings, { timeout: 30_000 })
        .toContainEqual(
          expect.objectContaining({ code: 'TABLE_FAILING', detail: expect.stringContaining('s3:ListBucket') }),
        );

      store.deniesListing = false;
      await run(node, 'topic create orders --table-to lake');
    }),
  ));
