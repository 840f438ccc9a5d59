import { expect, test } from 'vitest';
import { UnappliedLog } from '../src/model/unapplied-log.ts';

test('a repeated name is logged once a minute, and the status warning is bounded and ends after an hour', () => {
  let [now, lines] = [0, 0];
  const log = new UnappliedLog({ instance: 'amqp', clock: { monotonic: () => now }, logger: { warn: () => lines++ } });
  for (let at = 0; at < 100; at++) log.report('queue', { vhost: '/', name: `q${at}` }, ['x-same']);
  expect(lines).toBe(1);
  for (let at = 0; at < 100; at++) log.report('queue', { vhost: '/', name: 'q' }, [`x-${at}`.padEnd(255, '\n')]);
  expect(log.warnings()[0].detail).toMatch(/^.{1,1600}$/);
  now += 3_600_000;
  expect(log.warnings()).toEqual([]);
});
