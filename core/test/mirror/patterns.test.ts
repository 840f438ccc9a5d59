import { expect, test } from 'vitest';
import { selects } from '../../src/mirror/patterns.ts';

test.each([
  ['orders*', true],
  ['other*', false],
  ['* !orders', false],
  ['orders* !amqp-.*', false],
  ['amqp-.orders !orders', true],
])('whether "%s" selects the separate topic of the queue orders: %s', (patterns, isSelected) => {
  expect(selects(patterns.split(' '), 'amqp-.orders')).toBe(isSelected);
});
