import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type ConfigInput, load, loadError } from './fixture.ts';

/** Every variant below must load to the same config as this one. */
const CLEAN_YAML = `# the plant's node
data: ./store # beside this file
node: {id: 3, drainTimeoutMs: 15s}
engines:
  hot:
    use: memory
    limitBytes: 64MiB
defaults: &usual
  cleanup: compact,delete
  retention: {ms: 7d, bytes: 10GB}
topics:
  - match: "orders.*"
    engine: hot
    shards: 4
    retention: {ms: 90m, bytes: 10GB}
  - match: '*'
    cleanup: compact,delete
    retention: {ms: 7d, bytes: 10GB}
autoCreateTopics: false
admin:
  port: 19644
log: {level: warn}
`;

function withEdits(...edits: readonly (readonly [string, string])[]): string {
  return edits.reduce((text, [from, to]) => {
    expect(text).toContain(from);
    return text.replaceAll(from, to);
  }, CLEAN_YAML);
}

const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');
const MERGE_KEY_YAML = withEdits([
  "  - match: '*'\n    cleanup: compact,delete\n    retention: {ms: 7d, bytes: 10GB}\n",
  "  - <<: *usual\n    match: '*'\n",
]);

test.each<readonly [string, string | Uint8Array]>([
  ['with a byte-order mark', `\uFEFF${CLEAN_YAML}`],
  ['in UTF-16, as Notepad and PowerShell write it', utf16(`\uFEFF${CLEAN_YAML}`)],
  ['in big-endian UTF-16', utf16(`\uFEFF${CLEAN_YAML}`).swap16()],
  ['with Windows line endings', CLEAN_YAML.replaceAll('\n', '\r\n')],
  ['with classic Mac line endings', CLEAN_YAML.replaceAll('\n', '\r')],
  [
    'with mixed line endings',
    CLEAN_YAML.replace('\n', '\r\n').replace('data: ./store # beside this file\n', 'data: ./store # x\r'),
  ],
  ['with a comment in a legacy code page', Buffer.from(withEdits(["the plant's", 'the plant in Köln']), 'latin1')],
  ['with anything in a comment', withEdits(["the plant's", '“the\u00A0plant”'])],
  [
    'with quoted numbers and booleans',
    withEdits(['shards: 4', 'shards: "4"'], ['19644', "'19644'"], ['false', '"false"']),
  ],
  ['with other words for yes and no', withEdits(['false', 'No'])],
  ['with choices in another order and letter case', withEdits(['compact,delete', 'Delete, compact'], ['warn', 'WARN'])],
  ['with choices as a list', withEdits(['compact,delete', '[delete, compact]'])],
  [
    'with other spellings of units',
    withEdits(['7d', '7 Days'], ['90m', '90 minutes'], ['10GB', '10G'], ['15s', '15_000']),
  ],
  ['with a merge key', MERGE_KEY_YAML],
])('a file %s loads the same as the clean one', async (_, yaml) => {
  const [clean, other] = [await load({ yaml: CLEAN_YAML }), await load({ yaml })];
  expect(other.draft.root).toEqual({ ...clean.draft.root, data: join(other.folder, 'store') });
});

test("a map's own keys override merged keys, and an earlier merged map overrides a later one", async () => {
  const yaml = `
x-long: &long {retention: {ms: 30d}, shards: 2}
x-small: &small {segment: {bytes: 1MiB}, shards: 3}
topics: [{match: a, retention: {ms: 1d}, <<: [*long, *small]}]`;
  const { policy } = await load({ yaml });
  expect(policy.rules[0]?.overrides).toEqual({
    retention: { ms: 86_400_000 },
    segment: { bytes: 1_048_576 },
    shards: 2,
  });
});

test('an error in a merged map is reported where the map is defined', async () => {
  const yaml = 'x-long: &long\n  retention: {mss: 1}\ntopics:\n  - match: a\n    <<: *long\n';
  expect(await loadError({ yaml })).toContain('robust.yaml:2:15: topics[0].retention.mss: there is no such setting');
});

test('environment variables with Windows line endings are parsed correctly', async () => {
  const { admin, draft } = await load({ env: { ROBUST_ADMIN__PORT: '19644\r', ROBUST_DATA: './x\r' } });
  expect([admin.port, draft.root.data]).toEqual([19_644, './x']);
});

test('--set accepts the same value formats as the file', async () => {
  const sets = ['defaults.retention.ms=90 minutes', 'defaults.cleanup=delete,compact', 'autoCreateTopics="false"'];
  const { policy } = await load({ sets });
  expect(policy.defaults).toMatchObject({ retention: { ms: 5_400_000 }, cleanup: 'compact,delete' });
  expect(policy.autoCreate).toBe(false);
});

test.each<readonly [string, ConfigInput, string]>([
  ['UTF-16 without a byte-order mark', { yaml: utf16(CLEAN_YAML) }, 'is not UTF-8'],
  [
    'a name in a legacy code page',
    { yaml: Buffer.from('data: ./Köln', 'latin1') },
    '1:10: found a character that is not UTF-8',
  ],
  ['a no-break space in a name', { yaml: 'topics:\n  - match: "a\u00A0b"' }, '2:14: found a no-break space'],
  ['no-break spaces as indentation', { yaml: 'admin:\n\u00A0 port: 1\n  host: x' }, '2:1: found a no-break space'],
  [
    'a byte-order mark between two concatenated files',
    { yaml: 'data: x\n\uFEFFadmin: {}' },
    '2:1: found a no-break space or another invisible character (U+FEFF)',
  ],
  ['typographic quotes', { yaml: 'data: “./x”' }, '1:7: found a typographic quote'],
  ['typographic quotes around a colon', { yaml: 'data: “a: b”' }, '1:7: found a typographic quote'],
  [
    'a tab after lines indented with spaces',
    { yaml: 'admin:\n  host: x\n\tport: 1' },
    '3:1: not valid YAML: Tabs are not allowed as indentation',
  ],
  [
    'a code fence',
    { yaml: '```yaml\nadmin:\n  port: 1\n```' },
    '1:1: not valid YAML: a plain string cannot begin with this character',
  ],
  ['a full-width colon', { yaml: 'data: x\nadmin：\n  port: 1' }, '2:1: not valid YAML'],
  ['no space after a colon', { yaml: 'admin:\n  port:1\n  host: x' }, '2:3: not valid YAML'],
  ['no space after the only colon', { yaml: 'admin:\n  port:1' }, '2:3: admin: text is not a map of settings'],
  ['an unquoted asterisk', { yaml: 'topics:\n  - match: *' }, '2:12: * refers to an anchor in YAML'],
  [
    'an unquoted leading asterisk',
    { yaml: 'topics:\n  - match: *.eu' },
    '2:12: topics[0].match: * refers to an anchor in YAML',
  ],
  ['a JavaScript comment', { yaml: '{\n  // here\n  "data": "x"\n}' }, 'robust.yaml:2:3: '],
  [
    'an M that could be months',
    { yaml: 'node: {drainTimeoutMs: 1M}' },
    '1:24: node.drainTimeoutMs: "1M" is not a duration',
  ],
  ['a dot as thousands separator', { yaml: 'node: {id: 10.000}' }, '1:12: node.id: "10.000" is not a whole number'],
  ['a comma as thousands separator', { yaml: 'node: {id: "1,500"}' }, '1:12: node.id: "1,500" is not a whole number'],
  ['a comma that ends a value', { yaml: 'node: {id: 10,000}' }, '1:15: node: this text has no value'],
  ['a key in another letter case', { yaml: 'Data: ./x' }, '1:1: Data: there is no such setting. Did you mean data?'],
  ['a required key in another letter case', { yaml: 'engines: {a: {Use: memory}}' }, 'Is Use a typo for it?'],
  ['a value in place of a map', { yaml: 'defaults: {retention: 10GB}' }, 'Its settings are ms, bytes'],
  ['a number in place of a string', { yaml: 'admin: {host: 127}' }, '127 is not a string. Write it as text in quotes'],
])('%s is rejected with its position and cause', async (_, given, message) => {
  expect(await loadError(given)).toContain(message);
});

test.each([
  '!hunter2',
  '!hunter2!x y',
  '|hunter2',
  '>hunter2',
  '"\\Uhunter22"',
  '*hunter2',
  '"a" hunter2',
  ']hunter2',
  '@hunter2',
])('the password %s is not valid YAML, and is not printed', async (password) => {
  for (const given of [
    { yaml: `access:\n  adminPassword: ${password}\n` },
    { sets: [`access={adminPassword: ${password}}`] },
  ])
    expect(await loadError(given)).not.toContain('hunter2');
});

test.each([
  ['access:\n  adminPassword:hunter2', 'Write a space after each colon'],
  ['access:\n  adminPassword=hunter2', 'Write a space after each colon'],
  ['access: { adminPassword:hunter2 }', 'Write a space after each colon'],
  ['access: { adminPassword: ab,hunter2 }', 'a string with a comma in quotes'],
  ['engines: { secret:hunter2 }', 'Write a space after each colon'],
])('a password that a typo has turned into a name or a section is not printed: %s', async (yaml, hint) => {
  const error = await loadError({ yaml });
  expect(error).not.toContain('hunter2');
  expect(error).toContain(hint);
});

test.each([
  ['~/robust', 'begins with ~'],
  ['$HOME/robust', 'has a variable'],
  ['/srv/$(hostname)', 'has a variable'],
  ['%APPDATA%/robust', 'has a variable'],
  ['s3://bucket/robust', 'is a URL, not a path'],
])('%s is rejected instead of being used as a literal folder name', async (path, message) => {
  expect(await loadError({ yaml: `data: '${path}'` })).toContain(`robust.yaml:1:7: data: "${path}" ${message}`);
  expect(await loadError({ yaml: `engines: {local: {dir: "${path}"}}` })).toContain(
    `engines.local.dir: "${path}" ${message}`,
  );
  expect(await loadError({ data: path })).toContain(`--data ${path}: data: "${path}" ${message}`);
});

test('a folder that is really named ~ can be written as ./~', async () => {
  const { data, folder } = await load({ yaml: 'data: ./~/robust' });
  expect(data).toBe(join(folder, '~/robust'));
});
