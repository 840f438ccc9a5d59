import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { renewing } from '../src/runtime/async/renewing.ts';

const MINUTE_MS = 60_000;
const TIMEOUT_MS = 10_000;

/** Credentials that last an hour, from a service whose calls the test answers. */
function service() {
  const clock = new VirtualClock();
  const calls = [];
  const source = renewing({
    clock,
    timeoutMs: TIMEOUT_MS,
    find: () => new Promise((resolve, reject) => calls.push({ resolve, reject })),
    expiryOf: ({ expiry }) => expiry,
  });
  const answer = (call, key, lastsMs = 60 * MINUTE_MS) => calls[call].resolve({ key, expiry: clock.wall() + lastsMs });
  /** Makes a request. @returns its outcome after `ms` */
  const keyAfter = async (ms) => {
    let outcome = 'waiting';
    source().then(
      ({ key }) => (outcome = key),
      ({ message }) => (outcome = message),
    );
    await clock.advance(ms);
    return outcome;
  };
  return { clock, calls, answer, keyAfter };
}

async function dueForRenewal() {
  const made = service();
  await made.keyAfter(0);
  made.answer(0, 'old');
  await made.clock.advance(0);
  await made.clock.advance(56 * MINUTE_MS);
  return made;
}

test('an unanswered renewal delays requests by a second, and is tried again', async () => {
  const { calls, answer, keyAfter } = await dueForRenewal();
  expect(await keyAfter(1000)).toBe('old');
  expect(await keyAfter(0)).toBe('old');
  for (let second = 0; second < 12; second++) expect(await keyAfter(1000)).toBe('old');
  expect(calls).toHaveLength(3);
  answer(2, 'new');
  await keyAfter(1000);
  answer(1, 'late');
  await keyAfter(1000);
  expect(await keyAfter(0)).toBe('new');
});

test('a failing service is asked less and less often, and at least twice a minute', async () => {
  const { calls, keyAfter } = await dueForRenewal();
  for (let second = 0; second < 600; second++) {
    const outcome = keyAfter(1000);
    calls.at(-1).reject(new Error('down'));
    expect(await outcome).toBe('old');
  }
  expect(calls.length).toBeGreaterThan(20);
  expect(calls.length).toBeLessThan(30);
});

test('the first request fails at the timeout, and an answer that arrives later is used', async () => {
  const { clock, calls, answer, keyAfter } = service();
  expect(await keyAfter(TIMEOUT_MS)).toBe('no answer within 10000 ms');
  answer(0, 'slow');
  await clock.advance(0);
  expect(await keyAfter(0)).toBe('slow');
  expect(calls).toHaveLength(1);
});

test('a request waits for the renewal of expired credentials', async () => {
  const { clock, answer, keyAfter } = await dueForRenewal();
  await clock.advance(5 * MINUTE_MS);
  clock.timer(3000, () => answer(1, 'new'));
  expect(await keyAfter(4000)).toBe('new');
});

test('credentials that arrive with little time left are not renewed for each request', async () => {
  const { clock, calls, answer, keyAfter } = service();
  await keyAfter(0);
  answer(0, 'short', MINUTE_MS);
  await clock.advance(0);
  for (let request = 0; request < 10; request++) expect(await keyAfter(100)).toBe('short');
  expect(calls).toHaveLength(1);
});
