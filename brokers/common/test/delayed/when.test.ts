import { isStorageError } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { cronTimes } from '../../src/delayed/cron.ts';
import { decodeMessage, encodeMessage } from '../../src/delayed/delayed-records.ts';
import { firstDue, parseWhen } from '../../src/delayed/when.ts';

const NOW = Date.parse('2031-03-29T10:00Z');
const due = (texts) => new Date(firstDue(parseWhen(texts), NOW)).toISOString();

test.each([
  [{ delay: '1h30m' }, '2031-03-29T11:30:00.000Z'],
  [{ delay: '250' }, '2031-03-29T10:00:00.250Z'],
  [{ at: '2032-01-31T08:00+01:00' }, '2032-01-31T07:00:00.000Z'],
  [{ at: `${NOW + 1}` }, '2031-03-29T10:00:00.001Z'],
  [{ at: '2001-01-01' }, '2031-03-29T10:00:00.000Z'],
  [{ cron: '30 8 * * MON-FRI' }, '2031-03-31T08:30:00.000Z'],
  [{ cron: '*/5 * * * * *' }, '2031-03-29T10:00:05.000Z'],
  [{ cron: '0 0 29 2 *' }, '2032-02-29T00:00:00.000Z'],
  [{ cron: '@daily', timeZone: 'Asia/Tokyo' }, '2031-03-29T15:00:00.000Z'],
])('%j is due at %s', (texts, time) => expect(due(texts)).toBe(time));

test.each([
  [{}, 'exactly one'],
  [{ delay: '1s', at: '1' }, 'exactly one'],
  [{ delay: 'never' }, 'is not a valid delay'],
  [{ delay: '-5' }, 'is not a valid delay'],
  [{ delay: '4000d' }, 'ten years'],
  [{ at: `${NOW}000` }, 'ten years'],
  [{ at: `${NOW / 1000}` }, 'looks like seconds'],
  [{ cron: '* * *' }, 'needs 5 or 6 fields, not 3'],
  [{ at: '2031-02-31' }, 'is not a valid time'],
  [{ at: '1', timeZone: 'UTC' }, 'only with cron'],
  [{ cron: '61 * * * *' }, 'not a valid cron expression'],
  [{ cron: '2032-01-01T00:00' }, 'not a valid cron expression'],
  [{ cron: '0/15 * * * *' }, 'Use wildcard (*/step) or range'],
  [{ cron: '0 0 * * FRI-MON' }, 'From value is larger'],
  [{ cron: '* * 2 25-31 3 +SUN', timeZone: 'Europe/Berlin' }, 'no future time'],
  [{ cron: '0 0 31 2 *' }, 'no future time'],
  [{ cron: '@daily', timeZone: 'Mars/Olympus' }, 'not a known time zone'],
])('%j is refused: %s', (texts, why) => expect(() => due(texts)).toThrow(why));

test('a daily time occurs once a day, even when a clock change skips or repeats it', () => {
  const days = [];
  const end = Date.parse('2032-01-01T00:00Z');
  for (let at = Date.parse('2031-01-01T00:00Z'); at < end; at = cronTimes('30 2 * * *', 'Europe/Berlin')(at))
    days.push(Math.floor(at / 86_400_000));
  expect([days.length - 1, new Set(days).size]).toEqual([365, 365]);
});

test('any string gives either a time that is not in the past or a typed error', () => {
  const random = new SeededRandom(1);
  const pick = (list) => list[Math.floor(random.next() * list.length)];
  const parts = [
    '*',
    '*',
    '*',
    '0',
    '1',
    '31',
    '*/0',
    '*/7',
    '5-1',
    'L',
    'W',
    '1#5',
    '?',
    'MON',
    '1e9',
    '\0',
    '',
    'h',
    '2031-04-01',
  ];
  let taken = 0;
  for (let i = 0; i < 1000; i++) {
    const text = Array.from({ length: pick([1, 2, 5, 5, 6, 7]) }, () => pick(parts)).join(pick([' ', ' ', '', ',']));
    try {
      expect(firstDue(parseWhen({ [pick(['cron', 'cron', 'delay', 'at'])]: text }), NOW)).toBeGreaterThanOrEqual(NOW);
      taken++;
    } catch (error) {
      if (!isStorageError(error, 'INVALID_ARGUMENT')) throw error;
    }
  }
  expect(taken).toBeGreaterThan(10);
});

test('a stored message round-trips; a truncated one or one of a newer version is rejected', () => {
  const record = { key: Buffer.from([0xff]), value: null, headers: [{ key: 'a', value: Buffer.from('b') }] };
  const message = { dueAt: NOW, address: { topic: 'orders', cron: '@daily' }, record };
  const value = encodeMessage(message);
  expect(decodeMessage(value)).toEqual(message);
  for (let length = 0; length < value.length; length++)
    expect(() => decodeMessage(value.subarray(0, length))).toThrow(expect.objectContaining({ code: 'CORRUPT' }));
  expect(() => decodeMessage(Buffer.from(value).fill(2, 0, 1))).toThrow('version 2');
});
