import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, it } from 'vitest';
import { waitForClusterTime } from '../../src/cluster/clock-start.ts';
import { ClusterClock } from '../../src/cluster/cluster-clock.ts';
import { heartbeatCodec } from '../../src/membership/rows.ts';
import { DeletionClock, timeToStore, trustedTime } from '../../src/runtime/deletion-clock.ts';

const DAY = 86_400_000;
const RIGHT = { wall: 0, trusted: 0, dated: 0, deletion: 0 };

/** The clock of the first node. Each node's own clock is `days` ahead. It has seen one heartbeat of each. */
function cluster(...given) {
  const time = new VirtualClock();
  const nodes = given.map((traits, id) => {
    const node = { id, days: 0, isUp: true, ...traits };
    const wall = () => time.wall() + node.days * DAY;
    const machine = { wall, monotonic: () => time.monotonic(), timer: (ms, run) => time.timer(ms, run) };
    node.own = new DeletionClock(machine, { lastSeen: undefined, maxStepMs: DAY });
    node.clock = new ClusterClock(node.own);
    return node;
  });
  const [{ clock }] = nodes;
  for (const node of nodes) node.clock.setNodes(node, nodes);
  const hear = (node) => {
    const report = heartbeatCodec.decode(heartbeatCodec.encode({ count: 1, ...node.clock.report() }), 'beat');
    for (const other of nodes) other.clock.recordTime(node.id, report);
  };
  nodes.forEach(hear);
  const beat = async () => {
    for (let count = 0; count < 2; count++) {
      await time.advance(500);
      nodes.filter(({ isUp }) => isUp).forEach(hear);
    }
  };
  /** Stops all nodes for ten minutes. Two return, with clocks that are this many days ahead. */
  const restartFirstTwo = async (...daysAhead) => {
    const stored = nodes.map((node) => node.clock.report());
    await time.advance(600_000);
    for (const node of nodes) Object.assign(node, { days: daysAhead[node.id] ?? 0, isUp: node.id < 2 });
    for (const node of nodes) {
      node.clock = new ClusterClock(node.own);
      node.clock.setNodes(node, nodes);
      for (const [id, report] of stored.entries()) node.clock.recordTime(id, report);
    }
  };
  const days = (at) => (at - time.wall()) / DAY;
  const errors = ({ clock } = nodes[0]) => ({
    wall: days(clock.wall()),
    trusted: days(trustedTime(clock)),
    dated: days(clock.dated()),
    deletion: days(clock.deletion()),
  });
  return { time, nodes, clock, beat, restartFirstTwo, errors };
}

it("a node whose clock is years behind and that has no peers timestamps new records with its data's last-seen time", () => {
  const lastSeen = Date.UTC(2026, 0, 1);
  const behind = Object.assign(new VirtualClock(), { wall: () => 0 });
  const clock = new ClusterClock(new DeletionClock(behind, { lastSeen, maxStepMs: 1000 }));
  expect(timeToStore(clock)).toBe(lastSeen);
});

describe.each([30, -30])('a clock that is off by %i days', (days) => {
  it.each([
    ['a member', [{ days }, {}, {}]],
    ['another member', [{}, { days }, {}]],
    ['many disposable brokers', [...Array(4).fill({ days, isDisposable: true }), {}]],
    ['most members, which share a machine', [...Array(3).fill({ days, machine: 'a' }), {}, {}]],
  ])('is outvoted on %s, also after it is corrected', async (_name, given) => {
    const { nodes, beat, errors } = cluster(...given);
    await beat();
    expect(errors()).toEqual(RIGHT);
    for (const node of nodes) node.days = 0;
    await beat();
    // a large correction forward suspends deletion on that node
    expect(errors()).toEqual({ ...RIGHT, deletion: Math.min(0, given[0].days ?? 0) });
  });

  it('is outvoted as soon as it jumps, even if the other members are down', async () => {
    const { nodes, clock, beat, errors } = cluster({}, {}, {});
    await beat();
    for (const node of nodes.slice(1)) node.isUp = false;
    clock.setNodes(nodes[0], nodes);
    expect(errors()).toEqual(RIGHT);
    nodes[0].days = days;
    expect(errors()).toEqual(RIGHT);
    await beat();
    expect(errors()).toEqual(RIGHT);
  });

  it('only makes the other one of two members keep records longer', async () => {
    const { beat, errors } = cluster({}, { days });
    await beat();
    expect(errors()).toEqual({ ...RIGHT, dated: Math.max(0, days), deletion: Math.min(0, days) });
  });
});

describe.each([30, 0.5, -0.5, -30])('without a majority, a clock that changes by %d days', (days) => {
  const STEADY = { wall: 0, trusted: 0 };

  it('is overruled by the one that kept the agreed time, also after it is corrected', async () => {
    const { nodes, beat, errors } = cluster({}, {});
    await beat();
    for (nodes[0].days of [days, 0]) {
      expect(nodes.map(errors)).toMatchObject([STEADY, STEADY]);
      await beat();
      expect(nodes.map(errors)).toMatchObject([STEADY, STEADY]);
    }
  });

  it.each([2, 3])('during a restart is overruled too, with two of %i members up', async (count) => {
    const { nodes, beat, errors } = cluster(...Array(count).fill({}));
    await beat();
    for (const node of nodes.slice(2)) node.isUp = false;
    const [restarted] = nodes;
    restarted.days = days;
    restarted.clock = new ClusterClock(restarted.own);
    restarted.clock.setNodes(restarted, nodes);
    for (const node of nodes) restarted.clock.recordTime(node.id, node.clock.report());
    await beat();
    expect(nodes.slice(0, 2).map(errors)).toMatchObject([STEADY, STEADY]);
  });

  it.each([2, 3])('while all %i members are down is overruled by the one closest to their last time', async (count) => {
    const { nodes, beat, restartFirstTwo, errors } = cluster(...Array(count).fill({}));
    await beat();
    await restartFirstTwo(days, 0);
    await beat();
    expect(nodes.slice(0, 2).map(errors)).toMatchObject([STEADY, STEADY]);
  });

  it('is followed once the other has changed too', async () => {
    const { nodes, beat, errors } = cluster({}, {});
    await beat();
    for (const node of nodes) {
      node.days = days;
      await beat();
    }
    expect(nodes.map(errors)).toMatchObject([{ wall: days }, { wall: days }]);
  });
});

it('after a downtime, a new broker does not follow the first member that returns with a clock that is ahead', async () => {
  const { beat, restartFirstTwo, errors } = cluster({ isDisposable: true }, {}, {}, {});
  await beat();
  await restartFirstTwo(0, 0.5);
  await beat();
  expect(errors()).toMatchObject({ wall: 0, trusted: 0 });
});

it('a new broker deletes nothing while most members have not accepted a jump of their clocks', async () => {
  const { nodes, beat, errors } = cluster({ days: 30, isDisposable: true }, {}, {}, {});
  for (const node of nodes) node.days = 30;
  await beat();
  expect(errors()).toMatchObject({ trusted: 0, deletion: 0 });
  for (const node of nodes.slice(2)) node.own.accept();
  await beat();
  expect(errors()).toMatchObject({ trusted: 30, deletion: 30 });
});

it('heartbeats from before a downtime delay deletion, and neither set the clock back nor count as skew', () => {
  const { clock, errors } = cluster({}, { days: -3 }, { days: -3 });
  expect(errors()).toEqual({ ...RIGHT, deletion: -3 });
  expect(clock.skewMs()).toBeUndefined();
});

it('the backlog of heartbeats after a pause does not set the clock back', async () => {
  const { time, clock, beat, errors } = cluster({}, {}, {});
  await beat();
  const pausedAt = time.wall();
  await time.advance(60_000);
  for (let at = pausedAt + 500; at < time.wall(); at += 500) {
    await time.advance(1);
    for (const node of [1, 2]) clock.recordTime(node, { at });
    expect(errors()).toMatchObject({ wall: 0, trusted: 0, dated: 0 });
  }
});

it.each([
  ['a node that agrees with the stored heartbeats starts at once', { isDisposable: true }, 0],
  ['a member that is ahead of them waits for new ones, but not for long', { days: 1 }, 5000],
  ['a disposable broker that is ahead of them waits until new ones arrive', { days: 1, isDisposable: true }, 60_550],
])('%s', async (_name, self, expectedMs) => {
  const { time, clock, beat } = cluster(self, {}, {});
  const waited = waitForClusterTime(clock, new AbortController().signal).then(() => time.monotonic());
  await time.advance(0);
  await time.advance(60_000);
  await beat();
  expect(await waited).toBe(expectedMs);
});

it.each([
  [[{ days: 1 }, {}, {}], DAY, '0'],
  [[{}, { days: 1 }, {}], undefined, '1'],
  [[{}, { days: 1, isDisposable: true }], undefined, '1'],
])('skew is attributed to the node with the wrong clock: %j', async (given, skewMs, wrong) => {
  const { clock, beat } = cluster(...given);
  await beat();
  expect(clock.skewMs()).toBe(skewMs);
  expect([...clock.aheadOfMajority()].filter(([, ms]) => ms !== 0)).toEqual([[wrong, DAY]]);
});
