import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { run, withNodes } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { urlOf } from '../../support/node-fixture.ts';
import { append } from '../snapshots/site.ts';

const POLL = { timeout: 60_000, interval: 500 };

test('archive status on any of three nodes reports what the store has lost', { timeout: 180_000 }, () =>
  withStore((store) =>
    withNodes(new MemoryMeta(), async ({ start }) => {
      const cold = `engines.cold=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`;
      const nodes = [];
      for (const id of [1, 2, 3]) nodes.push(await start(id, cold, 'brokers.mqtt.enabled=false'));
      const status = (flags = '') => run(nodes[2], `archive status orders${flags}`);
      const metrics = async () => (await fetch(`${urlOf(nodes[0])}/metrics`)).text();
      const remove = (text) => {
        const found = [...store.bucket.objects].filter(([key]) => key.includes(text));
        for (const [key] of found) store.bucket.objects.delete(key);
        return () => found.map(([key, object]) => store.bucket.objects.set(key, object));
      };
      await nodes[0].storage.createTopic('orders', { overrides: { archive: { to: 'cold', within: 5000 } } });
      await append(nodes[0], 'orders', ['a']);
      await expect.poll(() => status(' --skip-check'), POLL).toMatch(/^orders +5s +could not tell$/m);
      expect(await status()).toMatch(/^orders +5s +nothing$/m);

      const putBack = remove('/seg/');
      expect(await status()).toMatch(/^orders +0 +0-1 +missing: .* in cold is gone or damaged$/m);
      expect(await metrics()).toMatch(/^robust_archive_incomplete_topics 1$/m);
      expect(await metrics()).toMatch(/^robust_archive_unlisted_age_seconds\{instance="cold"\} [1-9]/m);
      putBack();
      expect(await status()).toMatch(/^orders +5s +nothing$/m);
      expect(await metrics()).toMatch(/^robust_archive_incomplete_topics 0$/m);

      store.deniesListing = true;
      expect(await status()).toMatch(/^orders +5s +could not tell\nCould not tell .*denied/im);
      store.deniesListing = false;
      // otherwise the cluster may write the manifest again before the check has confirmed the loss
      store.refuses = '/manifest';
      remove('/manifest');
      expect(await status()).toMatch(/^orders +0 +0-1 +missing: in no manifest or write-ahead object$/m);
    }),
  ),
);
