import { VirtualClock } from '@robustmq/core/internal/testing';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { withoutHiddenTopics } from '../../src/admin/hidden-topics.ts';
import { compareText, pageRequest, sortedPage } from '../../src/admin/sorted-page.ts';
import { clusterSummary } from '../../src/features/cluster/cluster-summary.ts';

const BY_TEXT = { compare: compareText, textOf: (text) => text };

test('a page equals the same slice of the filtered and sorted list', () =>
  fc.assert(
    fc.property(
      fc.array(fc.stringMatching(/^[abAB]{0,4}$/), { size: 'medium' }),
      fc.record({ search: fc.constantFrom('', 'a', 'ab'), skip: fc.nat(40), limit: fc.integer({ min: 1, max: 9 }) }),
      async (items, wanted) => {
        const all = items.filter((text) => text.toLowerCase().includes(wanted.search)).sort();
        expect(await sortedPage(new VirtualClock(), items, BY_TEXT, wanted)).toEqual({
          page: all.slice(wanted.skip, wanted.skip + wanted.limit),
          total: all.length,
        });
      },
    ),
  ));

test('a page is at most 100 items long, and begins within the first 10,000', () => {
  expect(pageRequest({})).toBeUndefined();
  expect(pageRequest({ skip: '10000', limit: '100', search: 'A' })).toEqual({ skip: 10_000, limit: 100, search: 'a' });
  for (const wrong of [{ skip: '10001' }, { skip: '-1' }, { limit: '101' }, { limit: '0' }])
    expect(() => pageRequest(wrong)).toThrow(/must be/);
});

test("a cluster's summary counts all shards, and names only 20 topics that the caller may describe", () => {
  const waiting = Array.from({ length: 100 }, (_, i) => ({
    node: 2,
    topic: i % 2 ? `t${i}` : `secret${i}`,
    shards: [0, 1],
  }));
  const nodes = [
    { id: 2, state: 'draining', drain: { risks: ['t1, secret0/1 and secret2. would stop, as would secret4.'] } },
  ];
  const mayDescribe = (topic) => topic.startsWith('t');
  const request = {
    client: {},
    server: { access: { wouldAllow: (_client, _operation, { name }) => mayDescribe(name) } },
  };
  const storage = { topic: (name) => waiting.find(({ topic }) => topic === name) };
  const visible = (text) => withoutHiddenTopics(request, storage, text);
  const summary = clusterSummary({ nodes, waiting }, { mayDescribe, visible });
  expect(summary.waiting).toMatchObject({ shards: 200, topics: { length: 20 } });
  expect(summary.nodes[0].drain.risks).toEqual(['t1, (hidden)/1 and (hidden). would stop, as would (hidden).']);
  expect(JSON.stringify(summary)).not.toMatch(/secret/);
});
