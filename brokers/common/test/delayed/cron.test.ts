import { SeededRandom } from '@robustmq/core/internal/testing';
import { Cron } from 'croner';
import { expect, test } from 'vitest';
import { cronTimes } from '../../src/delayed/cron.ts';
import { TimeZone } from '../../src/delayed/time-zone.ts';

/** Returns the next `count` occurrences as day and time in UTC. */
function timesAfter(start, cron, zone, count) {
  const next = cronTimes(cron, zone);
  let at = Date.parse(start);
  return Array.from({ length: count }, () => {
    at = next(at);
    return new Date(at).toISOString().slice(8, 16);
  });
}

// Berlin's clocks go from 02:00 to 03:00 on 30 March 2031, and from 03:00 to 02:00 on 26 October, both at 01:00 UTC
test.each([
  ['30 2,14 * * *', 'Europe/Berlin', '2031-03-29T23:00Z', ['30T01:00', '30T12:30', '31T00:30']],
  ['0,30 2,3 * * *', 'Europe/Berlin', '2031-03-29T23:00Z', ['30T01:00', '30T01:30', '31T00:00']],
  ['30 2,14 30 3 *', 'Europe/Berlin', '2030-07-01T00:00Z', ['30T01:00', '30T12:30']],
  ['*/30 2 * * *', 'Europe/Berlin', '2031-03-29T23:00Z', ['31T00:00', '31T00:30']],
  ['30 2,14 * * *', 'Europe/Berlin', '2031-10-25T23:00Z', ['26T00:30', '26T13:30', '27T01:30']],
  ['30 1-3 * * *', 'Europe/Berlin', '2031-10-26T01:10Z', ['26T02:30', '27T00:30']],
  ['*/30 2 * * *', 'Europe/Berlin', '2031-10-25T23:00Z', ['26T00:00', '26T00:30', '26T01:00', '26T01:30', '27T01:00']],
  ['@hourly', 'Europe/Berlin', '2031-10-25T23:00Z', ['26T00:00', '26T01:00', '26T02:00']],
  // midnight is skipped
  ['@daily', 'America/Santiago', '2024-09-07T12:00Z', ['08T04:00', '09T03:00']],
  // the clocks shift by half an hour
  ['15 2,4 * * *', 'Australia/Lord_Howe', '2024-10-05T12:00Z', ['05T15:30', '05T17:15']],
  // 30 December was skipped, which is not a daylight saving change
  ['0 12 * * *', 'Pacific/Apia', '2011-12-29T00:00Z', ['29T22:00', '30T22:00', '31T22:00']],
])('"%s" in %s after %s', (cron, zone, start, times) => {
  expect(timesAfter(start, cron, zone, times.length)).toEqual(times);
});

test('expressions give the same times as croner, which earlier releases used', () => {
  const random = new SeededRandom(1);
  const pick = (list) => list[Math.floor(random.next() * list.length)];
  const times = ['30 2', '0 0', '59 59 23', '*/20 5 8', '*/7 9-17/4', '5,50 6,22'];
  const days = ['*', '?', '1', '31', '*/10', '10-15', 'L', 'L,2', 'LW', '1W', '15W', '30W', '31W'];
  const months = ['*', '*', 'FEB', '3,10', '*/5'];
  const weekdays = ['*', '*', '7', 'MON-FRI', 'FRI-SUN,MON', '1#1', '5#5', '6L', '+MON', '*/2'];
  for (let round = 0; round < 600; round++) {
    const cron = [times, days, months, weekdays].map(pick).join(' ');
    const timezone = pick([undefined, 'Europe/Berlin', 'America/St_Johns', 'Asia/Kathmandu']);
    const after = Date.UTC(2030, 0) + Math.floor(random.next() * 3e11);
    const croner = new Cron(cron, timezone ? { timezone } : { utcOffset: 0 });
    const [ours, theirs] = [cronTimes(cron, timezone)(after), croner.nextRun(new Date(after))?.getTime()];
    // starting from 30 or 31 February, croner's search skips the first days of March although they match
    const isOverlooked =
      ours < theirs && new Date(ours + 21_600_000).getUTCMonth() === 2 && croner.match(new Date(ours));
    expect([cron, timezone, after, ours]).toEqual([cron, timezone, after, isOverlooked ? ours : theirs]);
  }
});

test('the search reaches the rarest date', () => {
  expect(cronTimes('0 0 29 2 +MON', 'UTC')(Date.UTC(2072, 2))).toBe(Date.UTC(2112, 1, 29));
});

test('all spellings of a time zone share one instance', () => {
  expect(TimeZone.named('eUROPE/bERLIN')).toBe(TimeZone.named('Europe/Berlin'));
});
