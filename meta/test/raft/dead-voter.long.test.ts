import { NODES, nodeCodec } from '@robustmq/core/internal/cluster';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LevelRows } from '../../src/level-rows.ts';
import { LocalMembers } from './local-members.ts';

const REPLACE_AFTER_MS = 60_000;
const MONTH_MS = 30 * 86_400_000;
const SPARE = 4;

/** Three voters and a learner. */
async function startMembers() {
  const time = new VirtualClock();
  let aheadMs = 0;
  const clock = {
    wall: () => time.wall() + aheadMs,
    monotonic: () => time.monotonic() + aheadMs,
    timer: (ms, run) => time.timer(ms, run),
  };
  const random = new SeededRandom(1);
  const local = new LocalMembers({ clock, random, tickMs: undefined, replaceAfterMs: REPLACE_AFTER_MS });
  onTestFinished(() => local.close());
  const memberOf = (id) => local.members.get(id).member;
  const pass = async (ms) => {
    for (let left = ms; left > 0; left -= 50) {
      await time.advance(50);
      // the databases are on a real disk, which must not look stalled
      for (const { value } of writes.mock.results.splice(0)) await value;
    }
  };
  const writes = vi.spyOn(LevelRows.prototype, 'write');
  onTestFinished(() => writes.mockRestore());
  for (const id of [1, 2, 3]) await local.start(id, [1, 2, 3]);
  await local.start(SPARE);
  await pass(3000);
  await local.admit(local.members.get(1).client, SPARE);
  while (memberOf(SPARE).status().members.length < 4) await pass(50);
  await pass(5000);
  const { leader } = memberOf(1).status();
  const [dead, other] = [1, 2, 3].filter((id) => id !== leader);
  const voters = (id = other) => memberOf(id).report().members.voters.toSorted();
  const jump = (ms) => {
    aheadMs += ms;
  };
  return { local, memberOf, pass, jump, voters, leader, dead, other, replaced: [leader, other, SPARE].sort() };
}

it('a dead voter is replaced on time despite a clock jump and a new leader, and returns as a learner', async () => {
  const { local, memberOf, pass, jump, voters, leader, dead, other, replaced } = await startMembers();
  await local.stop(dead);
  await pass(REPLACE_AFTER_MS / 2);
  jump(MONTH_MS);
  await Promise.all([memberOf(leader).resign(other), pass(REPLACE_AFTER_MS / 2 - 5000)]);
  expect(memberOf(other).status().role).toBe('leader');
  expect(voters()).toEqual([1, 2, 3]);
  await pass(15_000);
  expect(voters()).toEqual(replaced);

  const { term } = memberOf(other).status();
  await local.restart(dead);
  await pass(10_000);
  expect(voters(dead)).toEqual(replaced);
  expect(memberOf(other).status().term).toBe(term);
});

it('a voter that restarts often keeps its vote', async () => {
  const { local, pass, voters, dead } = await startMembers();
  for (let count = 0; count < 2; count++) {
    await local.stop(dead);
    await pass(0.8 * REPLACE_AFTER_MS);
    await local.restart(dead);
    await pass(3000);
  }
  expect(voters()).toEqual([1, 2, 3]);
});

it('a dead voter keeps its vote until a learner is running', async () => {
  const { local, pass, voters, dead, replaced } = await startMembers();
  await local.stop(dead);
  await local.stop(SPARE);
  await pass(1.5 * REPLACE_AFTER_MS);
  expect(voters()).toEqual([1, 2, 3]);
  await local.restart(SPARE);
  await pass(10_000);
  expect(voters()).toEqual(replaced);
});

it('the spare is promoted without a tick after the demotion, so a second voter may then fail', async () => {
  const { local, memberOf, pass, voters, leader, dead, other, replaced } = await startMembers();
  await local.stop(dead);
  while (voters(leader).includes(dead)) await pass(50);
  await expect.poll(() => voters(leader)).toEqual(replaced);
  await local.stop(other);
  await pass(10_000);
  expect(memberOf(SPARE).status().leader).toBe(leader);
});

it.each(['zone', 'machine'])('a voter gets its vote back if its replacement shares a %s', async (kind) => {
  const { local, pass, voters, leader, dead, other, replaced } = await startMembers();
  await locate(local, kind, { [leader]: 'a', [other]: 'b', [dead]: 'c', [SPARE]: 'a' });
  await local.stop(dead);
  await pass(REPLACE_AFTER_MS + 10_000);
  expect(voters()).toEqual(replaced);
  await local.restart(dead);
  await pass(15_000);
  for (let seconds = 0; seconds < 10; seconds++, await pass(1000)) expect(voters()).toEqual([1, 2, 3]);
});

it('five voters spread over the zones, and the spare in the zone of a dead voter replaces it', async () => {
  const { local, memberOf, pass, voters, leader, dead, other } = await startMembers();
  for (const id of [5, 6, 7]) {
    await local.start(id);
    await local.admit(local.members.get(leader).client, id);
    while (memberOf(id).status().members.length < id) await pass(50);
    await pass(2000);
  }
  const zones = { [leader]: 'a', [other]: 'b', [dead]: 'c', 4: 'd', 5: 'a', 6: 'e', 7: 'c' };
  await locate(local, 'zone', zones);
  await pass(15_000);
  expect(voters()).toEqual([1, 2, 3, 4, 6]);
  await local.stop(dead);
  while (voters().includes(dead)) await pass(50);
  await pass(1000);
  expect(voters()).toEqual([leader, other, 4, 6, 7].sort());
});

function locate(local, kind, names) {
  const puts = Object.entries(names).map(([id, name]) => ({
    key: `${NODES}${id}`,
    value: nodeCodec.encode({ session: '', state: 'up', [kind]: name }),
  }));
  return local.members.get(1).client.commit({ id: 'locations', puts });
}
