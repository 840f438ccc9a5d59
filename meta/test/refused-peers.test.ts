import { expect, it } from 'vitest';
import { RefusedPeers } from '../src/refused-peers.ts';

it('at most 16 refused peers are listed, each until 15 s after its last refusal', () => {
  let now = 0;
  const peers = new RefusedPeers({ monotonic: () => now });
  for (let node = 1; node <= 100; node++) peers.add(node, 'first');
  now = 14_999;
  peers.add(2, 'again');
  expect(peers.list()).toHaveLength(16);
  now = 15_000;
  expect(peers.list()).toEqual([{ node: 2, why: 'again' }]);
  now = 30_000;
  expect(peers.list()).toEqual([]);
});
