import { type Counter, type Metrics, noopMetrics, type SegmentUsage, type Topic } from '@robustmq/core';
import { TopicUsage } from '@robustmq/core/internal/storage';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { segmentId } from '../../src/chain/chain.ts';

const random = new SeededRandom(1);
const orders = { name: 'orders', id: random.uuid() } as Topic; // no other field is read
const alarms = { name: 'alarms', id: random.uuid() } as Topic;

test("usage reports for a topic's segments are summed per instance", () => {
  const { usage, read } = usageOf([orders, alarms]);
  usage.add('cold', report(segmentId(orders.id, 0, 1), { puts: 0.25, bytesOut: 100, cost: 0.5 }));
  usage.add('cold', report(segmentId(orders.id, 7, 123), { puts: 1, gets: 2, bytesIn: 30, cost: 1 }));
  usage.add('cold', report(segmentId(alarms.id, 0, 1), { puts: 0.75, lists: 1 }));
  usage.add('other', report(segmentId(orders.id, 0, 1), { gets: 5 }));
  expect(read('robust_topic_store_requests_total')).toEqual({
    'orders cold put': 1.25,
    'orders cold get': 2,
    'alarms cold put': 0.75,
    'alarms cold list': 1,
    'orders other get': 5,
  });
  expect(read('robust_topic_store_bytes_total')).toEqual({ 'orders cold out': 100, 'orders cold in': 30 });
  expect(read('robust_topic_store_cost_total')).toEqual({ 'orders cold': 1.5 });
});

test('usage with no topic, or for an unknown topic, is counted under an empty name, so the total matches the bill', () => {
  const { usage, read } = usageOf([orders]);
  usage.add('cold', report('', { lists: 3 }));
  usage.add('cold', report(segmentId(alarms.id, 0, 1), { lists: 4 }));
  expect(read('robust_topic_store_requests_total')).toEqual({ ' cold list': 7 });
});

test('a deleted topic keeps its usage, and a new topic with the same name adds to it', () => {
  const topics = [orders];
  const { usage, read } = usageOf(topics);
  usage.add('cold', report(segmentId(orders.id, 0, 1), { puts: 1 }));
  topics[0] = { ...orders, id: random.uuid() };
  usage.add('cold', report(segmentId(orders.id, 0, 2), { puts: 1 }));
  usage.add('cold', report(segmentId(topics[0].id, 0, 1), { puts: 1 }));
  expect(read('robust_topic_store_requests_total')).toEqual({ 'orders cold put': 3 });
});

test('per-topic rows are capped at 2,000 for an instance', () => {
  const topics = Array.from({ length: 2100 }, (_, i) => ({ name: `t${i}`, id: random.uuid() }) as Topic);
  const { usage, read } = usageOf(topics);
  for (const { id } of topics) usage.add('cold', report(segmentId(id, 0, 1), { gets: 1 }));
  const rows = read('robust_topic_store_requests_total');
  expect(Object.keys(rows)).toHaveLength(2001);
  expect(rows[' cold get']).toBe(100);
});

function report(segment: string, part: Partial<SegmentUsage>): SegmentUsage {
  return { segment, puts: 0, gets: 0, lists: 0, bytesOut: 0, bytesIn: 0, cost: 0, ...part };
}

/** Creates a `TopicUsage` and a function that reads its non-zero metric series by label. */
function usageOf(topics: readonly Topic[]) {
  const series = new Map<string, Counter>();
  const metrics: Metrics = {
    ...noopMetrics,
    counter: (name, _help, labels = {}) => {
      const key = `${name}|${Object.values(labels).join(' ')}`;
      const counter = series.get(key) ?? { value: 0 };
      series.set(key, counter);
      return counter;
    },
  };
  return {
    usage: new TopicUsage(metrics, () => topics),
    read: (name: string): Record<string, number> => {
      const rows = [...series].filter(([key, { value }]) => key.startsWith(`${name}|`) && value !== 0);
      return Object.fromEntries(rows.map(([key, { value }]) => [key.slice(name.length + 1), value]));
    },
  };
}
