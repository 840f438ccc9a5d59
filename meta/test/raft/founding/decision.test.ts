import { expect, it } from 'vitest';
import { decideReturn, Founding, LISTEN_MS } from '../../../src/raft/founding.ts';

const addrs = ['a:1', 'b:1', 'c:1'];
const LATER = 10 * LISTEN_MS;
const node = (name: string, more = {}) =>
  new Founding({ addrs, session: name, disk: `disk-${name}`, address: `${name}:1`, hasOwnData: false, ...more }, 0);
const empty = (name: string, more = {}) => node(name, more).answer(0);
const silent = { kind: 'silent', reason: 'does not resolve' };
const member = (more = {}) => ({
  kind: 'member',
  commit: 5,
  hasLeader: true,
  isEstablished: true,
  members: [],
  ...more,
});
const waits = (text: string) => ({ kind: 'wait', reason: expect.stringContaining(text) });

it('only the first node founds the cluster, after it has listened for members', () => {
  const answers = [empty('a'), empty('b'), empty('c')];
  expect(node('a').decide(answers, LISTEN_MS - 1).kind).toBe('wait');
  expect(node('a').decide(answers, LISTEN_MS)).toEqual({ kind: 'found' });
  for (const other of ['b', 'unlisted']) expect(node(other).decide(answers, LATER)).toEqual(waits('a:1 is about to'));
});

it.each([
  ['c:1 does not resolve', silent],
  ['c:1 has a different list, [c:1, b:1, a:1]', empty('c', { addrs: addrs.toReversed() })],
  ['c:1 is the same node as b:1', empty('b')],
  ['c:1 has data of its own', empty('c', { hasOwnData: true })],
])('no cluster is founded while %s', (reason, third) => {
  expect(node('a').decide([empty('a'), empty('b'), third], LATER)).toEqual(waits(reason));
});

it('no cluster is founded while a member of another one calls a listed node', () => {
  const called = node('b');
  called.called(LATER);
  const decide = (now: number) => node('a').decide([empty('a'), called.answer(now), empty('c')], now);
  expect(decide(LATER + 1000)).toEqual(waits('b:1 is being called'));
  expect(decide(LATER + 10_000)).toEqual({ kind: 'found' });
});

it('a node with data of its own founds the cluster if it is first, and never joins one', () => {
  const [a, b] = ['a', 'b'].map((name) => node(name, { hasOwnData: true }));
  expect(a.decide([a.answer(0), empty('b'), empty('c')], LATER)).toEqual({ kind: 'found' });
  expect(a.decide([a.answer(0), member(), silent], LATER).kind).toBe('refuse');
  expect(b.decide([empty('a'), b.answer(0), silent], LATER).kind).toBe('refuse');
});

it('a node waits for the removal of its former self, by the most recent answer', () => {
  const members = [{ id: 7, address: 'a:1', disk: 'lost' }];
  const first = node('a', { address: '10.0.0.9:1' });
  expect(first.decide([empty('a'), member({ members }), silent], LATER)).toEqual(waits('cluster remove 7 '));
  const answers = [empty('a'), member({ members }), member({ commit: 6 })];
  expect(first.decide(answers, LATER)).toEqual({ kind: 'join', at: 'c:1' });
});

it('a node whose join was interrupted does not take its own row for a former self', () => {
  const members = [{ id: 2, address: 'b:1', disk: 'disk-b' }];
  expect(node('b').decide([member({ members }), empty('b'), silent], LATER)).toEqual({ kind: 'join', at: 'a:1' });
});

it('a node asks a member to replace its former self, unless node.id names that', () => {
  const members = [{ id: 7, address: 'a:1', disk: 'lost' }];
  const answers = [empty('a'), silent, member({ members })];
  expect(node('a').decide(answers, LATER)).toEqual({ kind: 'join', at: 'c:1' });
  expect(node('a', { nodeId: 7 }).decide(answers, LATER)).toEqual(waits('Unset node.id'));
});

it('a replaced directory rejoins only at its address, and while its successor is a member', () => {
  const self = { address: 'a:1', disk: 'volume' };
  const known = member({ replaced: [self], members: [{ id: 4, address: 'a:1', disk: 'root' }] });
  expect(decideReturn(self, [silent, member({ commit: 6 }), known])).toBe('rejoin');
  expect(decideReturn(self, [{ ...known, hasLeader: false }])).toBe('wait');
  expect(decideReturn(self, [known, { ...known, commit: 6, members: [] }])).toBe('stay-out');
  expect(decideReturn({ ...self, address: 'b:1' }, [known])).toBe('stay-out');
  expect(decideReturn({ ...self, disk: 'foreign' }, [known])).toBe('stay-out');
  expect(decideReturn(self, [silent, member()])).toBeUndefined();
});

it('of two clusters, a node joins only one that has a majority of the listed addresses', () => {
  const own = member({ members: [{ id: 1, address: 'b:1', disk: 'own' }] });
  const stranger = member({ commit: 99, members: [{ id: 1, address: 'a:1', disk: 'foreign' }] });
  expect(node('unlisted').decide([stranger, own, own], LATER)).toEqual({ kind: 'join', at: 'b:1' });
  for (const hasLeader of [true, false])
    expect(node('c').decide([stranger, { ...own, hasLeader }, empty('c')], LATER)).toEqual(waits('a:1 and b:1 are'));
});

it('a member of another cluster does not keep a replaced directory out', () => {
  const self = { address: 'a:1', disk: 'volume' };
  const own = member({ replaced: [self], members: [{ id: 4, address: 'a:1', disk: 'root' }] });
  const stranger = member({ commit: 99, replaced: [], members: [{ id: 1, address: 'c:1', disk: 'foreign' }] });
  expect(decideReturn(self, [own, stranger])).toBe('rejoin');
});
