import { expect, it } from 'vitest';
import { Quarantine } from '../../src/raft/quarantine.ts';
import { MESSAGE_TYPES } from '../../src/raft/raft-message.ts';

const THREE_VOTERS = [1, 2, 3];
const FIVE_VOTERS = [1, 2, 3, 4, 5];

const report = (voters, term, index, more = {}) => ({
  term,
  commit: index,
  members: { voters, learners: [] },
  isLeader: false,
  logEnd: { term, index },
  ...more,
});
const message = (type, logTerm = 0, index = 0) => ({ type, term: 9, logTerm, index, entries: [] });
/** Creates the quarantine of member 1. */
const quarantineWith = (reports) =>
  new Quarantine(1, new Map(Object.entries(reports).map(([id, one]) => [Number(id), one])));

it('a restored member waits for the third voter, and accepts no Raft message meanwhile', () => {
  const quarantine = quarantineWith({ 2: report(THREE_VOTERS, 2, 10) });
  const own = report(THREE_VOTERS, 2, 10);
  expect(quarantine.compare(own)).toBeUndefined();
  expect(quarantine.waitingFor(own)).toEqual([3]);
  expect(quarantine.admits(2, message(MESSAGE_TYPES.append))).toBe(false);
});

it('a restored member votes only for the most up-to-date log of all voters, restored or not, and is trusted once it has that log', () => {
  const quarantine = quarantineWith({
    2: report(THREE_VOTERS, 2, 30),
    3: report(THREE_VOTERS, 3, 20, { isCopy: true }),
  });
  const comparison = quarantine.compare(report(THREE_VOTERS, 2, 10));
  expect(comparison).toEqual({ term: 4, target: { term: 3, index: 20 }, sources: [3] });
  quarantine.startCatchingUp(comparison);
  expect(quarantine.admits(2, message(MESSAGE_TYPES.vote, 2, 30))).toBe(false);
  expect(quarantine.admits(3, message(MESSAGE_TYPES.vote, 3, 20))).toBe(true);
  expect(quarantine.admits(3, message(MESSAGE_TYPES.timeoutNow))).toBe(false);
  expect([19, 20].map((index) => quarantine.hasCaughtUp({ term: 3, index }))).toEqual([false, true]);
});

it('a restored member proceeds without a dead voter only if a majority of the voters were not restored', () => {
  const reports = { 2: report(FIVE_VOTERS, 2, 20), 3: report(FIVE_VOTERS, 2, 20), 4: report(FIVE_VOTERS, 2, 20) };
  const own = report(FIVE_VOTERS, 2, 10);
  expect(quarantineWith(reports).compare(own)).toMatchObject({ term: 3, target: { term: 3, index: 0 } });
  expect(quarantineWith({ ...reports, 4: report(FIVE_VOTERS, 2, 20, { isCopy: true }) }).compare(own)).toBeUndefined();
});

it('a restored member uses the newest voter list, even if it was the only voter at the time of the backup', () => {
  const own = report([1], 2, 10, { members: { voters: [1], learners: [2] } });
  expect(quarantineWith({}).waitingFor(own)).toEqual([2]);
  expect(quarantineWith({ 2: report(THREE_VOTERS, 2, 20) }).waitingFor(own)).toEqual([3]);
});
