import { expect, test } from 'vitest';
import { LinkWatch } from '../../src/cluster/health/link-watch.ts';

test('in a large cluster, a link that loses large packets stays broken until a large ping passes', async () => {
  const peers = Array.from({ length: 12 }, (_, index) => index + 1);
  let mtu = 1400;
  const call = async (node, _service, padding) => {
    if (node === 7 && padding.length > mtu) throw new Error('timed out');
    return Uint8Array.of(1, 0);
  };
  const watch = new LinkWatch({ call, serve: () => () => {} }, 1000, () => ({}));
  const brokenAfterTick = async () => {
    watch.tick(peers, () => true);
    await Promise.resolve();
    return peers.filter((node) => watch.links().get(node).missed > 0);
  };
  // each link has its turn at a large ping within three ticks
  for (let tick = 0; tick < 3; tick++) await brokenAfterTick();
  for (let tick = 0; tick < 6; tick++) expect(await brokenAfterTick()).toEqual([7]);
  mtu = Number.POSITIVE_INFINITY;
  expect(await brokenAfterTick()).toEqual([]);
});
