import { validateData } from '@robustmq/core/internal/config';
import { describe, expect, test } from 'vitest';
import { type ConfigInput, load, loadError, loadIssues } from './fixture.ts';

const invalidConfigs: Readonly<Record<string, readonly [ConfigInput, string]>> = {
  'an unknown key': [
    { yaml: 'brokers:\n  kafka:\n    prot: 1\n' },
    'CONFIG_UNKNOWN_KEY robust.yaml:3:5: brokers.kafka.prot: there is no such setting. Did you mean port?',
  ],
  'an unknown key at the top': [
    { yaml: 'brokres: {}' },
    'CONFIG_UNKNOWN_KEY robust.yaml:1:1: brokres: there is no such setting. Did you mean brokers?',
  ],
  'an unknown setting of an engine': [
    { yaml: 'engines:\n  hot: {use: memory, limitBits: 1}' },
    'CONFIG_UNKNOWN_KEY robust.yaml:2:22: engines.hot.limitBits: there is no such setting. Did you mean limitBytes?',
  ],
  'a rule with an unknown key': [
    { yaml: 'topics:\n  - match: a\n    retension: {ms: 1}\n' },
    'CONFIG_UNKNOWN_KEY robust.yaml:3:5: topics[0].retension: there is no such setting. Did you mean retention?',
  ],
  'an etcd without endpoints': [
    { yaml: 'meta:\n  use: etcd\n' },
    'CONFIG_VALUE robust.yaml:2:8: meta.use: etcd needs endpoints. Set meta.endpoints to the URLs of its members',
  ],
  'endpoints without an etcd': [
    { yaml: 'meta: {endpoints: ["http://127.0.0.1:2379"]}' },
    'CONFIG_VALUE robust.yaml:1:19: meta.endpoints: has no effect while meta.use is level. Set meta.use to etcd',
  ],
  'a certificate without its key': [
    { yaml: 'meta: {use: etcd, endpoints: ["https://a:2379"], tls: {certificate: a.pem}}' },
    'CONFIG_VALUE robust.yaml:1:55: meta.tls: certificate and key must be set together. Set both or none',
  ],
  'a missing key': [
    { yaml: 'topics:\n  - engine: memory\n' },
    'CONFIG_MISSING robust.yaml:2:5: topics[0].match: this setting is missing',
  ],
  'a wrong type': [
    { yaml: 'admin:\n  port: high\n' },
    'CONFIG_TYPE robust.yaml:2:9: admin.port: "high" is not a whole number',
  ],
  'a value out of range': [
    { yaml: 'admin: {port: 70000}' },
    'CONFIG_VALUE robust.yaml:1:15: admin.port: is 70000, must be at most 65535',
  ],
  'a size out of range': [
    { yaml: 'engines: {memory: {limitBytes: 1KiB}}\nmemory: {requestBytes: 1MiB}' },
    'CONFIG_VALUE robust.yaml:2:24: memory.requestBytes: is 1MiB, must be at least 4MiB',
  ],
  'an invalid duration': [
    { yaml: 'defaults: {retention: {ms: a while}}' },
    'CONFIG_TYPE robust.yaml:1:28: defaults.retention.ms: "a while" is not a duration such as 500ms, 10s, 1h30m or 7d',
  ],
  'an invalid enum value': [
    { yaml: 'log: {level: inof}' },
    'CONFIG_VALUE robust.yaml:1:14: log.level: "inof" is not one of debug, info, warn, error. Did you mean info?',
  ],
  'an unknown engine instance': [
    { yaml: 'engines: {hot: {use: memory}}\ntopics:\n  - {match: a, engine: hto}' },
    'CONFIG_ENGINE_UNKNOWN robust.yaml:3:24: topics[0].engine: "hto" is not the name of an engine instance. Did you mean hot?',
  ],
  'an unknown archive instance': [
    {
      yaml: 'engines: {hot: {use: memory}}\ntopics:\n  - {match: b, archive: {to: none}}\n  - {match: a, archive: {to: hto}}',
    },
    'CONFIG_ENGINE_UNKNOWN robust.yaml:4:30: topics[1].archive.to: "hto" is not the name of an engine instance. Did you mean hot?',
  ],
  'an unknown default archive instance': [
    { yaml: 'defaults: {archive: {to: lake}}' },
    'CONFIG_ENGINE_UNKNOWN robust.yaml:1:26: defaults.archive.to: "lake" is not the name of an engine instance',
  ],
  'a bad instance name': [
    { yaml: 'engines: {"Hot!": {use: memory}}' },
    'CONFIG_VALUE robust.yaml:1:11: engines.Hot!: the name "Hot!" is not allowed here',
  ],
  'a file that is a list': [
    { yaml: '- a\n- b\n' },
    'CONFIG_TYPE robust.yaml:1:1: the file must be a map of settings. Start with a line such as "data: ./data"',
  ],
  'a duplicate key': [
    { yaml: 'admin: {port: 1}\nadmin: {port: 2}\n' },
    'CONFIG_DUPLICATE_KEY robust.yaml:2:1: this key appears twice. Keep one of the two',
  ],
  'a tab': [{ yaml: 'admin:\n\tport: 1\n' }, 'CONFIG_SYNTAX robust.yaml:2:1'],
  'an unclosed bracket': [{ yaml: 'admin: {port: 1\n' }, 'CONFIG_SYNTAX robust.yaml:'],
  'two documents': [{ yaml: 'a: 1\n---\nb: 2\n' }, 'CONFIG_SYNTAX robust.yaml:'],
  'an unknown tag': [{ yaml: 'data: !!js/function "x"\n' }, 'CONFIG_SYNTAX robust.yaml:1:7'],
  'invalid UTF-8': [
    { yaml: Uint8Array.of(0x64, 0xff, 0xfe) },
    'CONFIG_ENCODING robust.yaml:1:2: found a character that is not UTF-8',
  ],
  'a huge file': [
    { yaml: `# ${'x'.repeat(1_100_000)}` },
    'CONFIG_TOO_LARGE robust.yaml: the file is larger than 1048576',
  ],
  'deep nesting': [{ yaml: `a: ${'['.repeat(5000)}` }, 'CONFIG_'],
  'deep but valid nesting': [{ yaml: `a: ${'['.repeat(100)}${']'.repeat(100)}` }, 'CONFIG_TOO_COMPLEX robust.yaml:1:'],
  'a prototype': [{ yaml: '__proto__: {data: x}' }, 'CONFIG_UNKNOWN_KEY robust.yaml:1:1: __proto__: there is no'],
  'a --set without a value': [
    { sets: ['admin.port'] },
    'CONFIG_OVERRIDE --set admin.port: it must look like path=value',
  ],
  'a --set whose path goes through a scalar': [
    { sets: ['data=x', 'data.y=1'] },
    'CONFIG_OVERRIDE --set data.y: data.y: the path cannot be set',
  ],
  'a --set of an unknown setting': [
    { sets: ['admin.prot=1'] },
    'CONFIG_UNKNOWN_KEY --set admin.prot: admin.prot: there is no such setting. Did you mean port?',
  ],
  'a --set of a wrong type': [
    { sets: ['admin.port=abc'] },
    'CONFIG_TYPE --set admin.port: admin.port: "abc" is not a whole number',
  ],
  'a variable of a wrong type': [
    { env: { ROBUST_ADMIN__PORT: 'abc' } },
    'CONFIG_TYPE ROBUST_ADMIN__PORT: admin.port: "abc" is not a whole number',
  ],
};

describe('an invalid config is rejected with position, path, reason and suggestion:', () => {
  for (const [what, [given, message]] of Object.entries(invalidConfigs))
    test(what, async () => expect((await loadError(given)).startsWith(message), await loadError(given)).toBe(true));
});

test.each([
  [
    'two brokers on one port',
    'brokers: {mqtt: {port: 9092}, kafka: {}}',
    'CONFIG_VALUE robust.yaml:1:38: brokers.kafka.port: 9092 is also the port of brokers.mqtt.port',
  ],
  [
    'a broker on the admin port',
    'brokers: {kafka: {port: 9644, host: 0.0.0.0}}',
    'CONFIG_VALUE robust.yaml:1:25: brokers.kafka.port: 9644 is also the port of admin.port',
  ],
  [
    'two instances in one directory',
    'engines: {a: {use: local-file, dir: /x}, b: {use: local-file, dir: /x/}}',
    'CONFIG_VALUE robust.yaml:1:68: engines.b.dir: /x/ is also the directory of engines.a.dir',
  ],
])('conflicting settings are rejected: %s', async (_, yaml, message) => {
  expect(await loadError({ yaml })).toContain(message);
});

test('port 0 may be used twice, and so may one port on different addresses', async () => {
  await load({ yaml: 'admin: {port: 0}\nbrokers: {mqtt: {port: 0}, kafka: {port: 0}}' });
  await load({ yaml: 'brokers: {mqtt: {port: 7, host: 127.0.0.2}, kafka: {port: 7}}' });
});

test('a very deeply nested file is rejected with CONFIG_TOO_COMPLEX', async () => {
  for (const yaml of ['['.repeat(20_000), '{a: '.repeat(3000) + '}'.repeat(3000), `${'- '.repeat(20_000)}x`])
    expect(await loadError({ yaml })).toMatch(/^CONFIG_TOO_COMPLEX robust\.yaml:1:1: the file is nested too deeply$/);
});

test('an alias bomb hits a limit instead of exhausting memory', async () => {
  const levels = Array.from({ length: 12 }, (_, i) => {
    const inner = i === 0 ? '"lol"' : `*l${i - 1}`;
    return `l${i}: &l${i} [${Array.from({ length: 10 }, () => inner).join(', ')}]`;
  });
  expect(await loadError({ yaml: levels.join('\n') })).toMatch(
    /^CONFIG_TOO_COMPLEX robust\.yaml:\d+:\d+: more than 20000/,
  );
});

test('a recursive alias hits a limit', async () => {
  expect(await loadError({ yaml: 'a: &a [*a]' })).toMatch(/^CONFIG_(TOO_COMPLEX|SYNTAX) /);
});

test('ordinary aliases work', async () => {
  const config = await load({ yaml: 'defaults: {retention: &keep {ms: 1h}}\ntopics: [{match: a, retention: *keep}]' });
  expect(config.policy.rules[0]?.overrides.retention).toEqual({ ms: 3_600_000 });
});

test('all errors are reported together', async () => {
  const found = await loadIssues({ yaml: 'admin: {port: x}\nlog: {level: y}\nfoo: 1\n' });
  expect(found.map((issue) => issue.path).toSorted()).toEqual(['admin.port', 'foo', 'log.level']);
});

test('a missing or unreadable file is rejected', async () => {
  const { loadConfig } = await import('@robustmq/core/internal/config');
  const { brokerTable, engineTable } = await import('./fixture.ts');
  const gone = loadConfig({ file: 'gone.yaml', env: {}, cwd: '/', engines: engineTable, brokers: brokerTable });
  await expect(gone).rejects.toMatchObject({ code: 'CONFIG_NOT_FOUND' });
  const folder = loadConfig({ file: '/', env: {}, cwd: '/', engines: engineTable, brokers: brokerTable });
  await expect(folder).rejects.toMatchObject({ code: 'CONFIG_UNREADABLE' });
  const device = loadConfig({ file: '/dev/zero', env: {}, cwd: '/', engines: engineTable, brokers: brokerTable });
  await expect(device).rejects.toThrow(/not a regular file/);
});

test('a map or list of the wrong type is not quoted, because it may contain a secret', () => {
  const schema = { type: 'object', properties: { bridges: { type: 'array' }, hub: { type: 'object' } } };
  const bridge = { remotePassword: 'hunter2' };
  expect(validateData({ bridges: bridge, hub: [bridge] }, schema)).toEqual([
    { path: 'bridges', message: 'a map is not a list' },
    { path: 'hub', message: 'a list is not a map of settings' },
  ]);
  expect(validateData({ bridges: 'hunter2' }, schema)).toEqual([
    { path: 'bridges', message: 'text is not a list. Put its items in [brackets]' },
  ]);
});

test('an invalid secret is not echoed in the error', () => {
  const schema = { type: 'object', properties: { key: { type: 'string', secret: true } } };
  expect(validateData({ key: 4711 }, schema)).toEqual([
    { path: 'key', message: 'the value is not a string. Write it as text in quotes' },
  ]);
});
