import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { configLines } from '@robustmq/core/internal/config';
import { expect, onTestFinished, test } from 'vitest';
import { load } from './fixture.ts';

test('a single node needs no file: two engines, two brokers, every topic setting has a value', async () => {
  const config = await load({});
  expect(config.engines.map(({ name, use }) => [name, use])).toEqual([
    ['local', 'local-file'],
    ['memory', 'memory'],
  ]);
  expect(config.brokers.map(({ name, config }) => [name, config.port])).toEqual([
    ['mqtt', 1883],
    ['kafka', 9092],
  ]);
  expect(config.data).toBe(join(config.folder, 'data'));
  expect(config.admin).toEqual({ host: '127.0.0.1', port: 9644 });
  expect(config.policy).toEqual({
    rules: [],
    autoCreate: true,
    defaults: {
      engine: 'local',
      engineSettings: {},
      shards: 1,
      retention: { ms: 604_800_000, bytes: -1 },
      segment: { bytes: 134_217_728, ms: 86_400_000 },
      cleanup: 'delete',
      deleteRetentionMs: 86_400_000,
      minCompactionLagMs: 0,
      minDirtyRatio: 0.5,
      archive: { to: 'none', after: 600_000, keepLocal: 3_600_000 },
      maxMessageBytes: 8_454_144,
    },
  });
});

test('durations and sizes accept units, in core and plug-in settings', async () => {
  const config = await load({
    yaml: `
engines: {hot: {use: memory, limitBytes: 128MiB}, local: {idleMarkMs: 1s}}
topics:
  - {match: "orders.*", engine: hot, retention: {ms: 1h30m, bytes: 10GB}, segment: {ms: 250}}
  - {match: "*", retention: {ms: never}}
`,
  });
  expect(config.engines.map(({ name, config }) => [name, config])).toEqual([
    ['hot', { limitBytes: 134_217_728 }],
    ['local', { idleMarkMs: 1000 }],
    ['memory', { limitBytes: 67_108_864 }],
  ]);
  expect(config.policy.rules).toEqual([
    {
      match: 'orders.*',
      overrides: { engine: 'hot', retention: { ms: 5_400_000, bytes: 10_000_000_000 }, segment: { ms: 250 } },
    },
    { match: '*', overrides: { retention: { ms: -1 } } },
  ]);
});

test('precedence is flags, environment, file, defaults; each value reports its origin', async () => {
  const config = await load({
    yaml: 'admin:\n  port: 1\nnode: {id: 4}\nbrokers:\n  kafka:\n    port: 2\n    maxConnections: 5\n',
    env: {
      ROBUST_BROKERS__KAFKA__PORT: '3',
      ROBUST_BROKERS__KAFKA__MAX_CONNECTIONS: '6',
      ROBUST_NODE__ID: '7',
      HOME: '/',
    },
    sets: ['node.id=8'],
    data: 'elsewhere',
  });
  const origins = Object.fromEntries(configLines(config).map((line) => [line.path, [line.value, line.origin]]));
  expect(origins).toMatchObject({
    'admin.port': [1, 'robust.yaml:2:9'],
    'admin.host': ['127.0.0.1', 'default'],
    'brokers.kafka.port': [3, 'ROBUST_BROKERS__KAFKA__PORT'],
    'brokers.kafka.maxConnections': [6, 'ROBUST_BROKERS__KAFKA__MAX_CONNECTIONS'],
    'brokers.mqtt.port': [1883, 'default'],
    'node.id': [8, '--set node.id'],
    data: ['elsewhere', '--data elsewhere'],
  });
  expect(config.data).toBe(join(config.folder, 'elsewhere'));
});

test('printed settings show no password from a URL, or from a flag that sets a whole section', async () => {
  const config = await load({
    sets: [
      'meta={use: etcd, endpoints: ["http://node:SECRET@1@127.0.0.1:1"], user: robust, password: SECRET2}',
      'access.tokens.issuer=i',
      'access.tokens.audience=a',
      'access.tokens.keys=https://node:SECRET3@127.0.0.1:1/keys?key=SECRET4',
    ],
  });
  const lines = configLines(config);
  expect(JSON.stringify(lines)).not.toContain('SECRET');
  expect(lines).toContainEqual({ path: 'meta.user', value: 'robust', origin: '--set meta' });
  expect(lines.map(({ value }) => value)).toContain('https://node:********@127.0.0.1:1/keys?********');
});

test('an error does not repeat a map from --set, which may contain a secret', async () => {
  const loading = load({ sets: ['meta={use: etcd, password: SECRET, usr: robust}'] });
  await expect(loading).rejects.toThrow('--set meta: meta.usr: ');
  await expect(loading).rejects.not.toThrow('SECRET');
  await expect(loading).rejects.toMatchObject({ issues: [{ origin: { text: '--set meta' } }] });
});

test('--set can index into lists and accepts whole maps and lists', async () => {
  const config = await load({
    yaml: 'topics: [{match: a}]',
    sets: ['topics.0.engine=memory', 'topics[1]={match: b, shards: 3}', 'engines.x={use: memory, limitBytes: 1MiB}'],
  });
  expect(config.policy.rules).toEqual([
    { match: 'a', overrides: { engine: 'memory' } },
    { match: 'b', overrides: { shards: 3 } },
  ]);
  expect(config.engines.find(({ name }) => name === 'x')?.config).toEqual({ limitBytes: 1_048_576 });
});

test('enabled: false switches a broker off', async () => {
  const config = await load({ yaml: 'brokers: {mqtt: {enabled: false}}' });
  expect(config.brokers.map(({ name }) => name)).toEqual(['kafka']);
  expect(config.brokers[0]?.config).not.toHaveProperty('enabled');
});

test("a relative data directory in the file is resolved against the file's folder", async () => {
  const config = await load({ yaml: 'data: ./store' });
  expect(config.data).toBe(join(config.folder, 'store'));
});

test('an empty file loads with the default settings', async () => {
  expect((await load({ yaml: '# nothing\n' })).admin.port).toBe(9644);
});

test('a number named ...Ms or ...Bytes accepts units even if the schema declares none', async () => {
  const config = await load({ yaml: 'brokers: {kafka: {idleTimeoutMs: 10m}}' });
  expect(config.brokers.find(({ name }) => name === 'kafka')?.config.idleTimeoutMs).toBe(600_000);
});

test('a secret can be read from a file named by an environment variable', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-secret-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const file = join(folder, 'password');
  const text = 'yes: 1 # no YAML';
  // the encodings and line endings with which editors and PowerShell save a file
  for (const saved of [`${text}\n`, `\uFEFF${text}\r\n`, Buffer.from(`\uFEFF${text}\r\n`, 'utf16le')]) {
    await writeFile(file, saved);
    const { access } = await load({ env: { ROBUST_ACCESS__ADMIN_PASSWORD_FILE: file } });
    expect(access.adminPassword).toBe(text);
  }
  await writeFile(file, text, 'utf16le');
  await expect(load({ env: { ROBUST_ACCESS__ADMIN_PASSWORD_FILE: file } })).rejects.toThrow('is not UTF-8');
  await expect(load({ env: { ROBUST_ACCESS__ADMIN_PASSWORD_FILE: `${file}s` } })).rejects.toThrow('passwords');
});
