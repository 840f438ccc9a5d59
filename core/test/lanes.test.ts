import { silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { Lanes } from '../src/runtime/async/lanes.ts';

/** Jobs take a second, and record when they start. */
function setUp(atOnce: number) {
  const clock = new VirtualClock();
  const lanes = new Lanes<string>({ name: 'test', atOnce, clock, logger: silentLogger });
  const started: string[] = [];
  const add = (lane: string, subject: string): void =>
    lanes.add(lane, subject, async () => {
      started.push(`${clock.monotonic()} ${lane} ${subject}`);
      await new Promise<void>((resolve) => clock.timer(1000, resolve));
      if (subject === 'failing') throw new Error('failed');
    });
  return { clock, lanes, started, add };
}

test('each lane has its own limit, runs a waiting subject once, and survives a failed job', async () => {
  const { clock, started, add } = setUp(1);
  for (const subject of ['failing', 'b', 'b']) add('x', subject);
  add('y', 'c');
  await clock.advance(5000);
  expect(started).toEqual(['0 x failing', '0 y c', '1000 x b']);
});

test('a subject with a running job runs again afterwards, and holds no slot meanwhile', async () => {
  const { clock, started, add } = setUp(1);
  add('x', 'a');
  add('y', 'a');
  add('y', 'a');
  add('y', 'b');
  await clock.advance(5000);
  expect(started).toEqual(['0 x a', '0 y b', '1000 y a']);
});

test('stopping drops the waiting jobs and waits for the running ones', async () => {
  const { clock, lanes, started, add } = setUp(2);
  for (const subject of ['a', 'b', 'c']) add('x', subject);
  const stoppedAt = lanes.stop().then(() => clock.monotonic());
  add('y', 'd');
  await clock.advance(5000);
  expect([await stoppedAt, started]).toEqual([1000, ['0 x a', '0 x b']]);
});
