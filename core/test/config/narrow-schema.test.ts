import { expect, test } from 'vitest';
import type { Json } from '../../src/config/draft.ts';
import { narrowSchema } from '../../src/config/narrow-schema.ts';
import { CORE_SCHEMA } from '../../src/config/schema.ts';
import { compile } from '../../src/config/validate.ts';

test.each<[Json, boolean]>([
  [{}, true],
  [{ 'x-anchor': 1, admin: { port: 0 }, topics: [{ match: '*', shards: 2 }], defaults: { archive: {} } }, true],
  [{ admin: { port: -1 } }, false],
  [{ admin: { prot: 1 } }, false],
  [{ admin: { tls: {} } }, false],
  [{ admin: null }, false],
  [{ admin: [] }, false],
  [{ roles: [] }, false],
  [{ topics: [{ shards: 2 }] }, false],
  [{ engines: { mine: {} } }, false],
])('the narrowed schema gives the same result and defaults for %j', (value, isValid) => {
  const [narrow, whole] = [structuredClone(value), structuredClone(value)];
  expect(compile(narrowSchema(CORE_SCHEMA, narrow))(narrow)).toBe(isValid);
  expect(compile(CORE_SCHEMA)(whole)).toBe(isValid);
  expect(JSON.stringify(narrow)).toBe(JSON.stringify(whole));
});

test('the core schema has no keyword that narrowing could break', () => {
  expect(JSON.stringify(CORE_SCHEMA)).not.toMatch(/"(\$ref|allOf|if)":/);
});
