import { StorageError } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { createLogger } from '../../src/node/logger.ts';

const MINUTE = 60_000;

function world(level = 'info') {
  const clock = new VirtualClock();
  const lines = [];
  const logger = createLogger({ level, format: 'json' }, { write: (line) => lines.push(JSON.parse(line)) }, clock);
  return { clock, lines, logger };
}

const denied = (key, bucket = 'archive') =>
  new StorageError('STORE_DENIED', `PUT ${key}: wrong key`, { where: `http://store:9000, bucket ${bucket}, ${key}` });

test('a lasting fault is logged once, then summarized at growing intervals of up to an hour', async () => {
  const { clock, lines, logger } = world();
  for (let step = 0; step < 4 * 60 * 6; step++) {
    logger.warn({ err: denied(`c/${step}`), shard: `orders/${step % 7}` }, 'cannot move');
    await clock.advance(10_000);
  }
  expect(lines.map(({ seconds }) => seconds / 60)).toEqual([Number.NaN, 1, 2, 4, 8, 16, 32, 60, 60]);
  expect(lines[1]).toMatchObject({ level: 'warn', msg: 'cannot move', repeated: 5, err: { code: 'STORE_DENIED' } });
  logger.flush();
  expect(lines.reduce((sum, { repeated = 1 }) => sum + repeated, 0)).toBe(4 * 60 * 6);
});

test("an instance's health is logged once for each cause, whichever object met it", () => {
  const { lines, logger } = world();
  const report = (error) =>
    logger.warn(
      { stateOf: 'engine/cold', status: 'failed', detail: `${error.code}: ${error.message}` },
      'engine health',
    );
  for (const key of ['c/a', 'c/probe/b', 'c/c']) report(denied(key));
  report(new StorageError('STORE_UNAVAILABLE', 'PUT c/a: refused'));
  const causes = lines.map(({ detail, repeated = 0 }) => `${detail.split(':')[0]} ${repeated}`);
  expect(causes).toEqual(['STORE_DENIED 0', 'STORE_DENIED 2', 'STORE_UNAVAILABLE 0']);
});

test('another cause, instance or damaged segment is logged at once', () => {
  const { lines, logger } = world();
  logger.warn({ err: denied('c/1') }, 'failed');
  logger.warn({ err: denied('c/1', 'other') }, 'failed');
  logger.child({ engine: 'cold' }).warn({ err: denied('c/1') }, 'failed');
  for (const segment of [1, 2]) logger.error({ segment, err: new StorageError('CORRUPT', 'bad checksum') }, 'failed');
  for (const _ of [1, 2]) logger.info({}, 'an event');
  expect(lines).toHaveLength(7);
});

test('a fault that returns after a recovery or a quiet time is logged at once', async () => {
  const { clock, lines, logger } = world();
  for (const status of ['failed', 'ok', 'failed'])
    logger[status === 'ok' ? 'info' : 'warn']({ stateOf: 'engine/cold', status }, 'health');
  expect(lines.map(({ status }) => status)).toEqual(['failed', 'ok', 'failed']);
  for (let minute = 0; minute < 70; minute++) await clock.advance(MINUTE).then(() => logger.warn({}, 'down'));
  await clock.advance(10 * MINUTE);
  lines.length = 0;
  logger.warn({}, 'down');
  expect(lines.map(({ repeated }) => repeated)).toEqual([expect.any(Number), undefined]);
  await clock.advance(10 * MINUTE);
  expect(clock.pending).toBe(0);
});

test('beyond 1,000 faults, those with the same message share a summary, and a new message is still logged', () => {
  const { lines, logger } = world();
  for (const _ of [1, 2, 3]) for (let queue = 0; queue < 3000; queue++) logger.warn({ queue }, 'failed');
  expect(lines).toHaveLength(1001);
  logger.error({}, 'another fault');
  expect(lines.at(-1).msg).toBe('another fault');
  logger.flush();
  expect(lines.reduce((sum, { repeated = 1 }) => sum + repeated, 0)).toBe(9001);
});

test('a bounded number of messages is tracked, and no count is lost', () => {
  const { clock, lines, logger } = world();
  for (let queue = 0; queue < 3000; queue++) for (const _ of [1, 2, 3]) logger.warn({}, `queue ${queue} failed`);
  expect(clock.pending).toBe(2000);
  logger.flush();
  expect(lines.reduce((sum, { repeated = 1 }) => sum + repeated, 0)).toBe(9000);
});

test.each([
  ['a store error', { err: denied('c/1') }, false],
  ['a system error', { err: Object.assign(new Error('no space'), { code: 'ENOSPC' }) }, false],
  ['an untyped error', { err: new Error('boom') }, true],
  ['a wrapped bug', { err: new StorageError('IO_ERROR', 'failed', { cause: new TypeError('x is null') }) }, true],
  ['an uncaught typed error', { err: denied('c/1'), uncaught: true }, true],
])('only a bug has a stack trace: %s', (_, fields, hasTrace) => {
  const { lines, logger } = world();
  logger.error(fields, 'failed');
  expect(lines[0].err.stack).toContain(fields.err.message);
  expect(/\n +at /.test(lines[0].err.stack)).toBe(hasTrace);
});

test('the level debug shows every line with its stack trace', () => {
  const { lines, logger } = world('debug');
  for (const _ of [1, 2]) logger.warn({ err: denied('c/1') }, 'failed');
  expect(lines.map(({ err }) => /\n +at /.test(err.stack))).toEqual([true, true]);
});

test('a recovery ends the faults of its subject, so no summary follows it and the next outage is logged', async () => {
  const { clock, lines, logger } = world();
  const fail = (node) => logger.warn({ stateOf: `node/${node}`, node, why: 'closed' }, 'unreachable');
  for (const node of [2, 2, 3, 3]) fail(node);
  logger.info({ stateOf: 'node/3', node: 3 }, 'reached');
  await clock.advance(2 * MINUTE);
  for (const node of [2, 3]) fail(node);

  const of = (id) => lines.filter(({ node }) => node === id).map(({ msg, repeated = 0 }) => `${msg} ${repeated}`);
  expect(of(3)).toEqual(['unreachable 0', 'unreachable 1', 'reached 0', 'unreachable 0']);
  expect(of(2)).toEqual(['unreachable 0', 'unreachable 1']);
});

test('the last line about a subject is its state, also when an earlier state returns', async () => {
  const { clock, lines, logger } = world();
  for (const state of ['a', 'a', 'b', 'b', 'a']) logger.warn({ stateOf: 'discovery' }, state);
  await clock.advance(10 * MINUTE);
  expect(lines.map(({ msg, repeated = 0 }) => `${msg} ${repeated}`)).toEqual(['a 0', 'a 1', 'b 0', 'b 1', 'a 0']);
});

test('a recovery leaves the faults of other subjects, and those without one, as they are', () => {
  const { lines, logger } = world();
  for (const _ of [1, 2]) {
    logger.warn({}, 'full');
    logger.warn({ stateOf: 'isolation' }, 'isolated');
    logger.info({ stateOf: 'access.hook' }, 'full');
  }
  expect(lines.filter(({ level }) => level === 'warn').map(({ msg }) => msg)).toEqual(['full', 'isolated']);
});

test('beyond 1,000 faults, each subject still reports its own state', () => {
  const { lines, logger } = world();
  for (let queue = 0; queue < 1000; queue++) logger.warn({ queue }, 'failed');
  for (const node of [2, 3]) logger.warn({ stateOf: `node/${node}` }, 'unreachable');
  expect(lines.slice(1000).map(({ stateOf }) => stateOf)).toEqual(['node/2', 'node/3']);
});
