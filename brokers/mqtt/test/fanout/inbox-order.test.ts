import { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { expect, test } from 'vitest';
import { Inbox } from '../../src/fanout/inbox.ts';

const tailOf = (name) => ({
  shard: { topic: { id: name, name, internal: false }, index: 0 },
  position: 20,
  hasBegun: true,
});

test('a shard that waits for an earlier backlog continues when that backlog ends without a message', async () => {
  const [mapping, mapped] = [[], [{ match: 'sensors/#', topic: 'sensors' }]].map(
    (rules) => new TopicMapping(rules, 'mqtt'),
  );
  mapping.setPeriods([
    { rules: mapping.current, ends: { mqtt: [10] } },
    { rules: mapped.current, ends: { mqtt: [10], sensors: [1] } },
  ]);
  const [catchAll, sensors] = ['mqtt', 'sensors'].map(tailOf);
  const [cursors, continued] = [new Map(), []];
  const scan = (tail) => ({ join: (_, cursor) => cursors.set(tail, cursor), hasRoom: () => continued.push(tail) });
  const inbox = new Inbox({ hasRoom: () => true }, { mapping, scan });
  /** As the shared scan does. */
  const reach = (tail, offset) => {
    cursors.get(tail).detach(offset);
    cursors.get(tail).full = !inbox.mayTake({ tail, offset, message: { topic: 'sensors/kitchen' } });
    return cursors.get(tail).full ? 'waits' : 'taken';
  };
  for (const tail of [catchAll, sensors]) inbox.resume(tail, 0);
  expect([reach(sensors, 0), reach(catchAll, 10)]).toEqual(['waits', 'waits']);
  await Promise.resolve();
  expect(continued).toEqual([sensors]);
  expect(reach(sensors, 0)).toBe('taken');
});
