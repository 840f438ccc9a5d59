import { configLines, describeIssue } from '@robustmq/core/internal/config';
import { expect, test } from 'vitest';
import { load, loadIssues } from './fixture.ts';

const yamlWith = (settings) => `sources:\n  old: { servers: [kafka.example.com:9092], ${settings} }\n`;

test('a source takes one pattern or a list, and copies all groups by default', async () => {
  expect((await load({ yaml: yamlWith('topics: "orders*"') })).sources).toEqual([
    {
      name: 'old',
      servers: ['kafka.example.com:9092'],
      topics: ['orders*'],
      groups: ['*'],
      refreshIntervalMs: 5000,
      timeoutMs: 15_000,
    },
  ]);
  expect((await load({ yaml: yamlWith('topics: [a, b], groups: [], tls: {}, timeoutMs: 1m') })).sources).toMatchObject([
    { topics: ['a', 'b'], groups: [], tls: {}, timeoutMs: 60_000 },
  ]);
});

test("a source's passwords are taken literally from the environment, and are never printed", async () => {
  const config = await load({
    yaml: yamlWith(
      'topics: a, sasl: { mechanism: PLAIN, user: u }, schemaRegistry: { url: "https://example.com", user: u, password: pencil }',
    ),
    env: { ROBUST_SOURCES__OLD__SASL__PASSWORD: '[pencil #1', ROBUST_SOURCES__OLD__TOPICS: 'b*' },
  });
  expect(config.sources[0]).toMatchObject({ topics: ['b*'], sasl: { password: '[pencil #1' } });
  expect(JSON.stringify(configLines(config))).not.toContain('pencil');
});

test.each([
  ['groups: a', 'this setting is missing'],
  ['topics: "!a"', 'only exclusions'],
  ['topics: a, groups: ["!a", "!b"]', 'only exclusions'],
  ['topics: ["*", !a]', 'Put the string in quotes'],
  ['topics: ["*", !a-*, b]', 'Put the string in quotes'],
  ['topics: ["*", "a!"]', 'a character that no topic name has'],
  ['topics: "a,b"', 'write several patterns as a list'],
  ['topics: "^(a|b)$"', 'instead of a regular expression'],
  ['topics: a, tls: { key: key.pem }', 'certificate and key must be set together'],
  ['topics: a, sasl: { mechanism: GSSAPI, user: u, password: p }', 'is not one of PLAIN'],
  ['topics: a, schemaRegistry: { url: "https://example.com", password: p }', 'user and password must be set together'],
])('a source with %s is refused', async (settings, message) => {
  expect((await loadIssues({ yaml: yamlWith(settings) })).map(describeIssue).join()).toContain(message);
});

test('an exclusion in the environment needs quotes', async () => {
  const given = (list) => ({ yaml: yamlWith('topics: a'), env: { ROBUST_SOURCES__OLD__TOPICS: list } });
  expect((await load(given('["*", "!a"]'))).sources[0].topics).toEqual(['*', '!a']);
  expect((await loadIssues(given('["*", !a]'))).map(describeIssue).join()).toContain('Put the string in quotes');
});
