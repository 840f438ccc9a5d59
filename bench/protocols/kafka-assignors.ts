/**
 * `npm run bench -- assignors`: the time for which a group of the consumer protocol blocks the event loop when a member
 * joins. This covers the assignment and the encoding of the changed rows, without the disk.
 */

import { SeededRandom } from '@robustmq/core/internal/testing';
import { ASSIGNORS, type Assignor } from '../../brokers/kafka/src/groups/consumer/assignors.ts';
import type { ConsumerHeartbeatCommand } from '../../brokers/kafka/src/groups/consumer/commands.ts';
import { groupMachine } from '../../brokers/kafka/src/groups/group-machine.ts';
import { DEFAULT_SETTINGS } from '../../brokers/kafka/src/settings.ts';
import { FakeTopics } from '../../brokers/kafka/test/groups/fake-topics.ts';

const JOINS = 21;
const SIZES = [
  { members: 1000, topics: 1, partitions: 1000 },
  { members: 1000, topics: 1, partitions: 10_000 },
  { members: 1000, topics: 100, partitions: 100 },
  // each member subscribes to its own random half of the topics
  { members: 1000, topics: 100, partitions: 100, share: 0.5 },
];

console.table(
  ASSIGNORS.flatMap((assignor) => SIZES.map((size) => ({ assignor, ...size, ...measure(assignor, size) }))),
);

function measure(assignor: Assignor, { members, topics, partitions, share = 1 }: (typeof SIZES)[number]) {
  const machine = groupMachine(DEFAULT_SETTINGS);
  const state = machine.create();
  const random = new SeededRandom(1);
  const lookup = new FakeTopics();
  for (let i = 0; i < topics; i++) lookup.set(`t${i}`, partitions);
  const join = (index: number, now: number): number => {
    const command: ConsumerHeartbeatCommand = {
      type: 'consumerHeartbeat',
      group: 'g',
      memberId: `m${index}`,
      epoch: 0,
      instanceId: null,
      rackId: null,
      clientId: 'bench',
      clientHost: '127.0.0.1',
      rebalanceTimeoutMs: 300_000,
      topicNames: [...lookup.byName.keys()].filter(() => random.next() < share),
      regex: null,
      assignor,
      owned: new Map(),
      lookup,
      to: { answered: () => {}, failed: () => {} },
    };
    const began = performance.now();
    for (const record of machine.handle(state, command, now).records) machine.apply(state, record);
    return Number((performance.now() - began).toFixed(1));
  };
  // members that join in the same instant share one assignment, which changes the target of every member
  for (let i = 0; i < members - 1; i++) join(i, 0);
  const allMoveMs = join(members - 1, 1000);
  const times = Array.from({ length: JOINS }, (_, i) => join(members + i, 2000 + 1000 * i)).sort((a, b) => a - b);
  return { 'all members change, ms': allMoveMs, 'one joins, median ms': times[JOINS >> 1], 'maximum ms': times.at(-1) };
}
