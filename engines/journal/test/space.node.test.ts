import { nodeFileSystem } from '@robustmq/core';
import { expect, test } from 'vitest';
import { canReplace, chooseAcrossZones, ensembleOf } from '../src/placement.ts';
import { createSegment, Nodes, nodesOf } from './nodes.ts';

const GIB = 1024 ** 3;
const member = (node, more) => ({ node, storage: '', isJournal: true, isDraining: false, presence: 'up', ...more });
const withFree = (bytes) => ({ ...nodeFileSystem, freeBytes: async () => bytes });

test('new segments favor free space in proportion, up to four times', () => {
  const members = [1, 100, 200, 400].map((free, node) => member(node, { space: { freeBytes: free * GIB } }));
  const load = members.map(() => 0);
  for (let seq = 0; seq < 4000; seq++)
    load[chooseAcrossZones(members, { id: `topic-0-${seq}`, count: 1, rank: () => 0, byFreeSpace: true })[0].node]++;
  expect(load.map((count) => Math.round(count / 250) * 250)).toEqual([500, 500, 1000, 2000]);
});

test('a nearly full node gets no new replica, even of its own segment, unless its zone needs one', async () => {
  const all = await Nodes.start();
  await all.start(1, { zone: 'a', fs: withFree(GIB / 2) });
  await all.start(2, { zone: 'a', fs: withFree(100 * GIB) });
  await all.start(3, { zone: 'b', fs: withFree(GIB / 2) });
  await all.maintain();
  for (const owner of [1, 2, 3]) {
    await createSegment(all.engines.get(owner), `s${owner}`, { config: { replicas: 2 } });
    expect(nodesOf(await all.row(`s${owner}`))).toEqual([2, 3]);
  }
});

test('the only replica of a segment is neither moved to an unconfirmed member nor left on it', () => {
  const [first, second, unconfirmed] = [member(1), member(2), member(3, { isUnconfirmed: true })];
  const members = [first, second, unconfirmed];
  expect(canReplace([first], first, unconfirmed, members)).toBe(false);
  expect(canReplace([first, second], first, unconfirmed, members)).toBe(true);
  const draining = { ...first, isDraining: true };
  for (const id of 'abcdefgh') {
    expect(ensembleOf(id, { replicas: [first], wanted: 1 }, [draining, unconfirmed])).toEqual([draining]);
    expect(ensembleOf(id, { replicas: [first, unconfirmed], wanted: 1 }, members)).toEqual([first]);
  }
});

test('a replica is moved only if no zone is given up and all replicas respond', () => {
  const members = [...'aabbc'].map((zone, node) => member(node, { zone }));
  const [a1, a2, b1, b2, c] = members;
  expect(canReplace([a1, b1, c], a1, a2, members)).toBe(true);
  expect(canReplace([a1, b1, c], c, a2, members)).toBe(false);
  expect(canReplace([a1, a2, b1], a1, b2, members)).toBe(true);
  expect(canReplace([a1, b1, c], a1, a2, members.with(4, { ...c, presence: 'silent' }))).toBe(false);
});
