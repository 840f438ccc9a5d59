import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { sleep } from '../../src/runtime/async/sleep.ts';
import { cutLogs, whileHeld } from '../../src/snapshot/cut.ts';
import { type PauseRequest, type PauseResponse, SnapshotPause } from '../../src/storage/snapshot-pause.ts';

/**
 * The simulated transactions repeat three writes: a record in a user's log, the commit decision in the state topic,
 * then the marker in the log. The nodes answer at different times and do not hold back appends.
 */
test("however the nodes' answers are timed, a snapshot's end offsets include no decision without its record and no marker without its decision", async () => {
  let cuts = 0;
  for (let seed = 1; seed <= 300; seed++) {
    const random = new SeededRandom(seed);
    let writes = 0;
    const endOf = (topicId: 'state' | 'log'): PauseResponse => {
      while (random.next() < 0.4) writes++;
      const decided = Math.floor((writes + 1) / 3);
      return {
        ends: [{ topicId, shard: 0, logStart: 0, epoch: 1, end: topicId === 'state' ? decided : writes - decided }],
      };
    };
    const ask = async (request: PauseRequest): Promise<PauseResponse[]> => {
      if (request.type !== 'ends') return [];
      if (request.internalOnly) return [endOf('state')];
      return random.next() < 0.5 ? [endOf('state'), endOf('log')] : [endOf('log'), endOf('state')];
    };
    const cut = await cutLogs(ask, 'holder', async () => {});
    const [decided, log] = [cut.get('state/0').end, cut.get('log/0').end];
    expect([2 * decided - 1, 2 * decided, 2 * decided + 1], `seed ${seed}`).toContain(log);
    if (decided > 0) cuts++;
  }
  expect(cuts).toBeGreaterThan(50);
});

test('if a snapshot is abandoned, a node applies its held appends in order and joins the next snapshot', async () => {
  const clock = new VirtualClock();
  const pause = new SnapshotPause(clock);
  const answer = (request: PauseRequest): PauseResponse => pause.answer(request, () => []);
  answer({ type: 'pause', holder: 'killed', compaction: true });
  answer({ type: 'hold', holder: 'killed' });
  const appended: number[] = [];
  for (const number of [1, 2, 3]) void pause.whenReleased(async () => appended.push(number));
  expect(answer({ type: 'release', holder: 'next' })).toEqual({ isBusy: true });
  expect(appended).toEqual([]);
  await clock.advance(2000);
  expect([appended, pause.isRetentionPaused]).toEqual([[1, 2, 3], true]);
  await clock.advance(15_000);
  expect(pause.isRetentionPaused).toBe(false);
  expect(answer({ type: 'pause', holder: 'next', compaction: true })).toEqual({});
});

test('a cut of slow and busy nodes fails within seconds, so that the schedule can report it and try again', async () => {
  const clock = new VirtualClock();
  let end = 0;
  const ask = async (): Promise<PauseResponse[]> => {
    await sleep({ clock }, 1000);
    return [{ ends: [{ topicId: 'state', shard: 0, logStart: 0, epoch: 1, end: end++ }] }];
  };
  const failures: unknown[] = [];
  cutLogs(ask, 'holder', whileHeld({ clock })).catch((error) => failures.push(error));
  await clock.advance(10_000);
  expect(failures).toMatchObject([{ code: 'SNAPSHOT_DISTURBED' }]);
});
