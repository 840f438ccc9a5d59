import { expect, test } from 'vitest';
import { topicReplication } from '../../src/cluster/topic-replication.ts';

const topic = { settings: { engineSettings: {} } };
const node = (id, more = {}) => ({ id, isUp: true, isDraining: false, ...more });
const instance = (placement, engine = {}, status = 'ok') => ({
  capabilities: { placement },
  engine,
  health: { status },
});
const journal = instance('cluster', { replication: { replicas: () => 3 } });

test.each([
  ['all are healthy', [node(1), node(2), node(3), node(4)], 3, 3],
  ['a spare node replaces one that is down', [node(1), node(2), node(3), node(4, { isUp: false })], 3, 3],
  ['one is down', [node(1), node(2), node(3, { isUp: false })], 3, 2],
  ['one has a bad disk', [node(1), node(2), node(3, { impairment: 'disk' })], 3, 2],
  ['one is not a journal node', [node(1), node(2), node(3, { roles: ['broker'] })], 2, 2],
])("the journal's copy counts depend on its nodes: %s", (_, nodes, copies, healthyCopies) => {
  expect(topicReplication(topic, journal, nodes)).toEqual({
    brokers: nodes.map(({ id }) => id),
    copies,
    healthyCopies,
  });
});

test('a shared store has healthy copies until it fails, and a disk has one', () => {
  const healthy = (engine) => topicReplication(topic, engine, [node(1)]).healthyCopies;
  expect(healthy(instance('cluster'))).toBe(Number.POSITIVE_INFINITY);
  expect(healthy(instance('cluster', {}, 'failed'))).toBe(0);
  expect(healthy(instance('node'))).toBe(1);
});
