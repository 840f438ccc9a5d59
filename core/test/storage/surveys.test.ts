import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { sleep } from '../../src/runtime/async/sleep.ts';
import { Surveys } from '../../src/shard/readers/surveys.ts';

test('an urgent question ends the pause after a long survey, and other questions wait for its end', async () => {
  const clock = new VirtualClock();
  const claims = vi.fn(async () => []).mockImplementationOnce(() => sleep({ clock }, 100_000).then(() => []));
  const surveys = new Surveys({ claims }, { clock, signal: new AbortController().signal });
  const answered = [];
  const ask = (purpose, isUrgent) =>
    void surveys.ask({ topic: { id: 't' }, shard: 0, before: 1, purpose, isUrgent }).then(() => answered.push(purpose));
  ask('written', false);
  await clock.advance(100_000);
  ask('built-in', false);
  await clock.advance(100_000);
  expect(answered).toEqual(['written']);
  ask('work-queue', true);
  await clock.advance(1);
  expect(answered).toEqual(['written', 'built-in', 'work-queue']);
});
