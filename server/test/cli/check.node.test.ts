import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runCommand } from '../../src/cli/run.ts';
import { inFolder } from '../support/node-fixture.ts';

async function check(yaml) {
  return inFolder(async (folder) => {
    await writeFile(join(folder, 'r.yaml'), yaml);
    let text = '';
    const print = (more) => {
      text += more;
    };
    const io = { env: {}, cwd: folder, stdin: [], out: print, error: print, signal: new AbortController().signal };
    return { code: await runCommand(['check', '-c', 'r.yaml'], io), text };
  });
}

test.each([
  ['topics: [{ match: "*", archive: { to: memory } }]', /r\.yaml:1:10: topics\[0\]: engine memory loses its data/],
  ['defaults: { maxMessageBytes: 20MB }', /defaults: maxMessageBytes is 20000000, engine local takes/],
  ['engines: { c: { use: s3, bucket: abc, endpoint: "127.0.0.1:9000" } }', /engines\.c: endpoint is 127.*http:\/\//],
  ['engines: { c: { use: s3, bucket: "s3://abc/x" } }', /engines\.c: bucket is s3:\/\/abc\/x.*prefix/],
  ['topics: [{ match: "[a-z]+", engine: memory }]', /topics\[0\]\.match: "\[a-z\]\+" matches no topic/],
  ['topics: [{ match: "orders|pay", engine: memory }]', /"orders\|pay" matches no topic.*a rule for each/],
  [
    'topics: [{ match: "a*" }, { match: "b*" }, { match: "a.b?" }]',
    /topics\[2\]\.match: "a\.b\?" is never reached.*"a\*"/,
  ],
  [
    'engines: { h: { use: hdfs, nameNodes: ["http://nn"], caFile: ./no.pem } }',
    /engines\.h: \/\S+\/no\.pem cannot be read/,
  ],
  [
    'engines: { h: { use: hdfs, nameNodes: ["http://nn"], authorize: ./no.mjs } }',
    /engines\.h: authorize: there is no/,
  ],
  ['brokers: { mqtt: { mappings: [{ match: "a/#/b", topic: x }] } }', /brokers\.mqtt: mappings\[0\] .*sensors\/#/],
  ['engines: { local: { use: local-file, walFileBytes: 40MiB, ringBytes: 40MiB } }', /engines\.local: walFileBytes/],
  ['brokers: { mqtt: { listeners: [{ host: 0.0.0.0, port: 1 }] } }', /listeners.*other machines can reach 0\.0\.0\.0/],
  [
    'brokers: { rocketmq: { remoting: { listeners: [{ host: 0.0.0.0, port: 1 }] } } }',
    /remoting.*other machines can reach/,
  ],
  ['access: { tokens: { keys: no.pem, issuer: i, audience: a } }', /r\.yaml:1:\d+: access\.tokens\.keys: ENOENT/],
  ['admin: { tls: { certificate: no.pem, key: no.pem } }', /admin\.tls\.certificate: ENOENT.*\/no\.pem'\. Give PEM/],
  ['brokers: { rocketmq: { port: 9876 } }', /9876 is also the port of brokers\.rocketmq\.port/],
])('check rejects what would fail at startup or first use: %s', async (yaml, message) => {
  expect(await check(yaml)).toMatchObject({ code: 3, text: expect.stringMatching(message) });
});

test('check accepts partly overlapping rules and a final catch-all rule', async () => {
  const rules = '{ match: "a*" }, { match: "*a" }, { match: "?b" }, { match: "*b" }, { match: "*", engine: memory }';
  expect(await check(`topics: [${rules}]`)).toMatchObject({ code: 0 });
});

test.each([
  'brokers: { mqtt: { listeners: [{ host: 0.0.0.0, port: 1, insecure: true }] } }',
  '{ access: { anonymous: refused }, brokers: { mqtt: { listeners: [{ host: 0.0.0.0, port: 1 }] } } }',
])('a public listener is accepted if it requires authentication or is marked insecure: %s', async (yaml) => {
  expect(await check(yaml)).toMatchObject({ code: 0 });
});

test('check says that it has not compared the configuration with stored data, and which command does', async () => {
  expect((await check('{}')).text).toMatch(/is valid: .*\nNot checked: .*stored topics.*`robust-server start`/);
});

const ETCD = 'meta: { use: etcd, endpoints: ["http://127.0.0.1:2379"] }';

test.each([
  ['{}', false],
  [ETCD, true],
  [`${ETCD}\ndefaults: { engine: local }`, false],
  ['meta: { use: raft }', true],
  ['meta: { addrs: ["127.0.0.1:9646"] }', true],
])('check lists the journal if the node would run it: %j', async (yaml, hasJournal) => {
  const { code, text } = await check(yaml);
  expect(code, text).toBe(0);
  expect(/engine instances \([^)]*journal\)/.test(text), text).toBe(hasJournal);
});
