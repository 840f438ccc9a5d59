// Counts what three members do on a virtual clock: on an idle node, each timer, message and sync is a wake-up.
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LevelRows } from '../../src/level-rows.ts';
import { put } from '../port-suite.ts';
import { LocalMembers } from './local-members.ts';

const IDS = [1, 2, 3];
const SECONDS = 10;

async function startMembers() {
  const clock = new VirtualClock();
  const local = new LocalMembers({ clock, random: new SeededRandom(1), tickMs: undefined });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await local.close();
  });
  for (const id of IDS) await local.start(id, IDS);
  const leaderOf = (id) => local.members.get(id).member.status().leader;
  const writes = vi.spyOn(LevelRows.prototype, 'write');
  // the database writes in real time, so a member would see a hung disk if virtual time ran ahead
  const step = async () => {
    await clock.advance(10);
    await Promise.all(writes.mock.results.map(({ value }) => value));
  };
  while (IDS.some((id) => leaderOf(id) === 0)) await step();
  for (let left = 300; left > 0; left--) await step();
  writes.mockRestore();
  return { clock, local, leaderOf, clients: IDS.map((id) => local.members.get(id).client) };
}

it('an idle member wakes four times a second, and the leader sends a heartbeat each time', async () => {
  const { clock, local } = await startMembers();
  const timers = vi.spyOn(clock, 'timer');
  const messages = IDS.map((id) => vi.spyOn(local.members.get(id).member, 'take'));
  for (let step = 0; step < 100 * SECONDS; step++) await clock.advance(10);
  expect(timers.mock.calls.length / SECONDS).toBeLessThan(3 * 4.5);
  // a heartbeat to each of two followers, and their answers
  expect(Math.round(messages.flatMap(({ mock }) => mock.calls).length / SECONDS)).toBe(4 * 4);
});

it("the nodes' heartbeats cost a member one database write a second, and no reads", async () => {
  const { clock, clients } = await startMembers();
  const beat = (count) =>
    Promise.all(
      clients.map((client, at) =>
        client.commit({ ...put(`${at}/${count}`, `beat/${at}`, 'v'), guards: [{ key: `node/${at}`, revision: 0 }] }),
      ),
    );
  await beat(0);
  await Promise.all(clients.map((client) => client.list({ prefix: '', limit: 10 })));
  const [writes, reads] = [vi.spyOn(LevelRows.prototype, 'write'), vi.spyOn(LevelRows.prototype, 'getBlocking')];
  for (let count = 1; count <= 2 * SECONDS; count++) {
    expect((await beat(count)).map(({ ok }) => ok)).toEqual([true, true, true]);
    await clock.advance(500);
    await Promise.all(writes.mock.results.map(({ value }) => value));
  }
  expect(writes.mock.calls.length).toBeGreaterThanOrEqual(SECONDS);
  expect(writes.mock.calls.length).toBeLessThanOrEqual(3 * SECONDS);
  expect(reads).not.toHaveBeenCalled();
});

it('followers do not wait for their slow ticks when the connection to the leader ends', async () => {
  const { clock, local, leaderOf } = await startMembers();
  const dead = leaderOf(1);
  const others = IDS.filter((id) => id !== dead);
  await local.stop(dead);
  for (const id of others) local.members.get(id).member.peerDisconnected(dead);
  for (let step = 0; step < 60; step++) await clock.advance(10);
  expect(others).toContain(leaderOf(others[0]));
});
