import { expect, test } from 'vitest';
import { Window } from '../../src/log/window.ts';

test('an append larger than the window waits for the others, and is sent alone', async () => {
  const window = new Window(100);
  expect(window.ready(250, {})).toBeUndefined();
  window.take(250);
  expect(() => window.take(1)).toThrow('250 of 100 bytes are in flight');
  window.give(250);
  window.take(10);
  const large = window.ready(250, {});
  expect(large).toBeInstanceOf(Promise);
  expect(() => window.take(250)).toThrow('10 of 100 bytes are in flight');
  window.give(10);
  await large;
  window.take(250);
});
