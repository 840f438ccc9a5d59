// biome-ignore-all lint/suspicious/noTemplateCurlyInString: references as they are written in a file
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeConfig } from '@robustmq/server';
import { expect, test } from 'vitest';
import { configWarnings } from '../src/node/config-issues.ts';
import { command, inFolder } from './node-fixture.ts';

/** `DIR` is a folder with the text file `r.yaml`. */
function withFile(yaml, run, more = {}) {
  return inFolder(async (cwd) => {
    await writeFile(join(cwd, 'r.yaml'), yaml);
    return run({ cwd, env: { DIR: cwd, ...more } });
  });
}

const check = (options) => command(['check', '-c', 'r.yaml'], options);
const rule = (more) => `access: { rules: [{ effect: deny, user: a, operations: [read], resource: topic, ${more} }] }`;
const etcd = (more) => `meta: { use: etcd, ${more} }`;

test.each([
  ['admin: { host: "localhost:9644" }', 'admin.host: "localhost:9644" has a port'],
  ['cluster: { host: "[::1]" }', 'cluster.host: "[::1]" has brackets'],
  ['meta: { host: 10.0.0.0/8 }', 'meta.host: "10.0.0.0/8" is a network'],
  ['brokers: { mqtt: { host: "" } }', 'brokers.mqtt.host: "" has no host'],
  ['brokers: { kafka: { host: "tcp://a" } }', 'brokers.kafka.host: "tcp://a" has a scheme'],
  ['brokers: { amqp: { host: 10.0.0.256 } }', 'brokers.amqp.host: "10.0.0.256" has no valid IP'],
  ['brokers: { rocketmq: { host: "*" } }', 'brokers.rocketmq.host: "*" has no valid IP'],
  ['brokers: { kafka: { advertised: "PLAINTEXT://a:9092" } }', 'has a scheme'],
  ['brokers: { kafka: { advertised: "a:1,b:2" } }', 'is a list'],
  ['brokers: { kafka: { listeners: [{ port: 1, advertised: "0.0.0.0:1" }] } }', 'is a wildcard address'],
  ['brokers: { rocketmq: { remoting: { advertised: "a:99999" } } }', 'not a number from 1 to 65535'],
  ['cluster: { advertised: "[::]:1" }', 'is a wildcard address'],
  ['meta: { advertised: "a b:1" }', 'contains white space'],
  [etcd('endpoints: ["http://a:1,b:2"]'), 'meta.endpoints[0]: "http://a:1,b:2" is a list'],
  [etcd('endpoints: ["https://a"], tls: { authorities: "${DIR}/r.yaml" }'), 'is not a PEM file'],
  [etcd('endpoints: ["https://a"], tls: { authorities: ~/ca.pem }'), 'begins with ~'],
  ['access: { hook: { url: "http://u:p@a:port/" } }', 'access.hook.url: the value has a port'],
  ['access: { hook: { url: "http://" } }', 'is not a valid URL'],
  ['access: { tokens: { keys: "https://https://a/keys" } }', 'has its scheme twice'],
  ['access: { tokens: { keys: "https://u:p@a/keys" } }', 'the value has credentials'],
  ['access: { auditFile: "${DIR}/no/audit.log" }', 'cannot be created in its directory: no such file'],
  ['access: { auditFile: "${DIR}" }', 'it is a directory'],
  ['data: r.yaml', 'data: "r.yaml" cannot be a directory'],
  ['snapshots: { dir: r.yaml/x }', 'r.yaml is a file'],
  ['engines: { local: { dir: "${DIR}/r.yaml" } }', 'r.yaml is a file'],
  ['engines: { c: { use: s3, bucket: abc, endpoint: "http://a,b" } }', 'is a list'],
  ['engines: { c: { use: s3, bucket: abc, region: US East } }', 'is not the code of a region'],
  ['engines: { h: { use: hdfs, nameNodes: ["http://a,b:9870"] } }', 'is a list'],
  ['engines: { h: { use: hdfs, nameNodes: ["http://a"], delegationTokenFile: "${DIR}/no" } }', 'cannot be read'],
  ['later: { topic: __groups }', 'is a reserved name'],
  ['brokers: { mqtt: { catchAll: .. } }', 'is a reserved name'],
  ['brokers: { mqtt: { mappings: [{ match: "a/#", topic: x }, { match: a/b, topic: y }] } }', 'is never reached'],
  [rule('name: a, host: localhost'), 'access.rules[0]: the host "localhost" matches no client'],
  [rule('host: 10.0.0.0/8'), 'needs a name'],
  [rule('name: a, host: "${UNSET}"'), 'UNSET is not set'],
  ['access: { adminPassword: ${UNSET} }', 'UNSET is not set'],
])('check fails on %s, and a start loads it with a warning', (yaml, cause) =>
  withFile(yaml, async (options) => {
    const { code, error } = await check(options);
    expect([code, ...error.trimEnd().split('\n')]).toEqual([3, expect.stringContaining(cause)]);
    expect(configWarnings(await nodeConfig({ ...options, file: 'r.yaml' }))).toEqual([expect.stringContaining(cause)]);
  }),
);

test.each([
  ...['localhost', '::', '::1', 'fe80::1%eth0', '127.1', 'node_1', 'a.example.com.', 'bücher.example'].map(
    (host) => `admin: { host: "${host}" }`,
  ),
  ...['a:1', '[::1]:9092', '::1:9092', '10.0.0.1:65535'].map((to) => `brokers: { kafka: { advertised: "${to}" } }`),
  ...['http://[::1]', 'http://[::1]:1/a', 'https://u:p%40@a:8443/x?next=http://b,c'].map(
    (url) => `access: { hook: { url: "${url}" } }`,
  ),
  '{ data: a/b, access: { auditFile: "${DIR}/a/b/audit.log" } }',
  'access: { auditFile: /dev/null }',
  rule('name: "a*", host: "fd00::/8"'),
])('check accepts %s', (yaml) =>
  withFile(yaml, async (options) => expect(await check(options)).toMatchObject({ code: 0, error: '' })),
);

test.each([
  'admin: { tls: { certificate: "${A}", key: "${A}" } }',
  'brokers: { mqtt: { listeners: [{ port: 1, tls: { certificate: "${A}", key: "${A}" } }] } }',
  'access: { tokens: { keys: "${A}" } }',
  etcd('endpoints: ["https://a"], tls: { certificate: "${A}", key: "${A}" }'),
  'engines: { c: { use: s3, bucket: "${SECRET}" } }',
])('a key in place of its path is not quoted: %s', async (yaml) => {
  const pem = '-----BEGIN PRIVATE KEY-----\nhunter2';
  const { code, error } = await withFile(yaml, check, { A: pem, SECRET: pem });
  expect(code).toBe(3);
  expect(error).not.toContain('hunter2');
});

test('a number in engineSettings may come from a variable', () =>
  withFile(
    '{ engines: { j: { use: journal } }, defaults: { engine: j, engineSettings: { replicas: "${N:-3}" } } }',
    async (options) => {
      const { policy } = await nodeConfig({ ...options, file: 'r.yaml' });
      expect(policy.defaults.engineSettings).toEqual({ replicas: 3 });
    },
  ));

test('never is accepted by every retention in the configuration', () =>
  withFile(
    `defaults: { retention: never, deleteRetentionMs: never, maxCompactionLagMs: never, archive: { keepLocal: never } }
topics: [{ match: a, retention: { ms: never, bytes: Never }, messageTtlMs: never }]
brokers:
  mqtt: { maxSessionExpiryMs: never }
  kafka: { offsetsRetentionMs: never, transactionalIdExpiryMs: never }
  amqp: { keepAcknowledgedMs: never }`,
    async (options) => {
      expect(await check(options)).toMatchObject({ code: 0, error: '' });
      const { policy, brokers } = await nodeConfig({ ...options, file: 'r.yaml' });
      const retention = { ms: -1, bytes: -1 };
      const longest = Number.MAX_SAFE_INTEGER;
      expect(policy).toMatchObject({
        defaults: { retention, deleteRetentionMs: longest, archive: { keepLocal: longest } },
        rules: [{ overrides: { retention } }],
      });
      expect(brokers.slice(0, 2).map(({ config }) => config)).toMatchObject([
        { maxSessionExpiryMs: longest },
        { offsetsRetentionMs: longest, transactionalIdExpiryMs: longest },
      ]);
    },
  ));
