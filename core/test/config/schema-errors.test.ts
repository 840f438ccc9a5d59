import { validateData } from '@robustmq/core/internal/config';
import { expect, test } from 'vitest';

const messageOf = (value, schema) => validateData({ value }, { properties: { value: schema } })[0].message;

test.each([
  ['text in place of a map', 'password:4711', { type: 'object' }],
  ['a number in place of a list', 4711, { type: 'array', items: { type: 'string', secret: true } }],
  ['text in place of a union of a map and a list', 'password:4711', { anyOf: [{ type: 'object' }, { type: 'array' }] }],
  ['a secret that is too large', 4711, { type: 'integer', maximum: 999, secret: true }],
  ['a secret that is not a path', '~4711', { type: 'string', localPath: true, secret: true }],
  ['a secret without a unit', '4711', { type: 'integer', unit: 'ms', secret: true }],
])('an error does not quote %s', (_, value, schema) => {
  expect(messageOf(value, schema)).not.toContain('4711');
});

test.each([
  ['x', { type: 'integer' }, '"x" is not a whole number'],
  [4711, { type: 'integer', maximum: 999 }, 'is 4711, must be at most 999'],
  ['~x', { type: 'string', localPath: true }, 'write ./~x'],
  [true, { type: 'object' }, 'true is not a map of settings. Write {} to turn it on'],
  [7, { type: 'object' }, 'a number is not a map of settings'],
])('any other value is quoted or named: %j for %j', (value, schema, message) => {
  expect(messageOf(value, schema)).toContain(message);
});
