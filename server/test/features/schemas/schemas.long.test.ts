import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeBatch, silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import mqtt from 'mqtt';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { KafkaWire } from '../../../../test/support/kafka-wire.ts';
import { command, configIn, portOf, urlOf } from '../../support/node-fixture.ts';

/** Two nodes that share a Meta. Schemas are registered on the first, and records are sent to the second. */
const meta = new MemoryMeta();
const folder = await mkdtemp(join(tmpdir(), 'robust-schemas-'));
const nodes = [];
const READING_SCHEMA = JSON.stringify({ type: 'object', required: ['c'], properties: { c: { type: 'number' } } });
const INVALID_RECORD = 87;
const RULES = [
  { match: 'orders.free', overrides: {} },
  { match: 'orders.*', overrides: { valueSchema: '%t-value' } },
  { match: 'events.*', overrides: { keySchema: 'event-key' } },
];

beforeAll(async () => {
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  for (const id of [1, 2]) {
    const config = await configIn(folder, [`node.id=${id}`, `data=./${id}`, 'access.anonymous=admin']);
    const policy = { ...config.policy, rules: RULES };
    nodes.push(await startNode({ ...config, policy }, { logger: silentLogger, wrapMeta: () => meta }));
  }
  expect((await cli('schema add reading - --type json', READING_SCHEMA)).out).toBe('Version 1 of reading, id 1.\n');
});

afterAll(async () => {
  for (const node of nodes) await node.stop();
  await rm(folder, { recursive: true, force: true });
});

function cli(words, stdin) {
  return command(words.split(' '), { node: nodes[0], stdin });
}

async function httpRequest(method, path, body, user, headers) {
  const answer = await fetch(urlOf(nodes[1]) + path, {
    method,
    body: JSON.stringify(body),
    headers: {
      ...headers,
      'content-type': path.startsWith('/api') ? 'application/json' : 'application/vnd.schemaregistry.v1+json',
      ...(user && { authorization: `Basic ${btoa(`${user}:a-secret-word`)}` }),
    },
  });
  return [answer.status, answer.status === 204 ? undefined : await answer.json()];
}

async function create(name, flags) {
  expect((await cli(`topic create ${name} ${flags}`)).error).toBe('');
  await expect.poll(() => nodes[1].storage.topic(name), { timeout: 20_000 }).toBeDefined();
}

async function stored(name) {
  const text = await (await fetch(`${urlOf(nodes[1])}/api/v1/topics/${name}/records`)).text();
  return text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line).value]));
}

async function connect(options) {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(nodes[1], 'mqtt')}`, {
    reconnectPeriod: 0,
    ...options,
  });
  onTestFinished(() => client.endAsync(true));
  return client;
}

test('MQTT gets 0x99 for a message that violates the schema; the rest is stored in order', async () => {
  await create('m', '--value-schema reading');
  const cleanSession = await connect({ protocolVersion: 5 });
  const persistentSession = await connect({
    protocolVersion: 5,
    clientId: 'k',
    properties: { sessionExpiryInterval: 60 },
  });
  const reasons = [];
  for (const [client, qos] of [
    [cleanSession, 0],
    [cleanSession, 1],
    [cleanSession, 2],
    [persistentSession, 2],
  ]) {
    const sent = [`{"c":${reasons.length}}`, '{"c":"warm"}'].map((text) => client.publishAsync('m', text, { qos }));
    reasons.push(await Promise.all(sent.map((one) => one.then(() => 0).catch(({ code }) => code))));
  }
  expect(reasons).toEqual([[0, 0], ...Array(3).fill([0, 0x99])]);
  await cleanSession.publishAsync('m', '{"c":4}', { qos: 1, retain: true });
  await cleanSession.publishAsync('m', '', { qos: 1, retain: true });
  const mqtt3Client = await connect({ protocolVersion: 4 });
  await new Promise((resolve) => mqtt3Client.once('close', resolve).publish('m', 'no', { qos: 1 }));
  expect(await stored('m')).toEqual([...[0, 1, 2, 3, 4].map((c) => `{"c":${c}}`), null]);
  expect(await nodes[1].metrics.text()).toContain('robust_schema_refused_total 5');

  await cleanSession.subscribeAsync('m', { qos: 1 });
  const first = new Promise((resolve) => cleanSession.once('message', (_, payload) => resolve(`${payload}`)));
  await cleanSession.publishAsync('m', '{"c":5}', { qos: 1 });
  expect(await first, 'the retained message must have been cleared').toBe('{"c":5}');
});

test('Kafka and the Admin API reject the whole batch for an invalid value, key or framing', async () => {
  await cli('schema add k-key - --type avro', '"int"');
  await create('k', '--value-schema reading --key-schema %t-key');
  await create('f', '--value-schema reading --schema-framing confluent');
  await create('none', '--value-schema nobody');
  const wire = await KafkaWire.open(portOf(nodes[1], 'kafka'));
  onTestFinished(() => wire.close());
  const send = async (topic, ...records) => {
    const bytes = (text) => (text === null ? null : Buffer.from(text));
    const batch = encodeBatch(records.map(([key, value]) => ({ timestamp: 1, key: bytes(key), value: bytes(value) })));
    return (await wire.produce(topic, 0, batch)).error;
  };
  const [good, withId] = ['{"c":1}', (id) => `\0\0\0\0${String.fromCharCode(id)}{"c":1}`];
  expect(await send('k', [null, good], ['\x02', withId(1)], ['\x02', null])).toBe(0);
  expect(await send('k', ...Array(2500).fill([null, good]), [null, '{}'])).toBe(INVALID_RECORD);
  expect(await send('k', ['key', good])).toBe(INVALID_RECORD);
  expect(await send('k', [null, withId(2)])).toBe(INVALID_RECORD);
  expect([await send('f', [null, good]), await send('f', [null, withId(1)])]).toEqual([INVALID_RECORD, 0]);
  expect(await send('none', [null, good])).toBe(INVALID_RECORD);
  expect(
    await httpRequest('POST', '/api/v1/topics/k/records', { records: [{ value: good }, { value: '{"c":""}' }] }),
  ).toMatchObject([
    422,
    { message: 'topic k refuses record 1: the value does not fit version 1 of reading: /c must be number' },
  ]);
  expect(await stored('k')).toHaveLength(3);
  await cli('topic alter k --reset valueSchema');
  await expect.poll(() => send('k', [null, 'anything']), { timeout: 20_000 }).toBe(0);
});

test('pipelined Kafka batches are stored in order, however long their checks take', async () => {
  await create('p', '--value-schema reading');
  const wire = await KafkaWire.open(portOf(nodes[1], 'kafka'));
  onTestFinished(() => wire.close());
  const send = (count, text, codec = 'none') => {
    const record = { timestamp: 1, key: null, value: text && Buffer.from(text) };
    return wire.produce('p', 0, encodeBatch(Array(count).fill(record), { codec }));
  };
  const good = '{"c":1}';
  const answers = await Promise.all([
    send(2500, good),
    send(1, good),
    send(2, null),
    send(1, '{}'),
    send(3, good.padEnd(600_000), 'gzip'),
    send(2, good),
  ]);
  expect(answers.map(({ offset }) => offset)).toEqual([0, 2500, 2501, -1, 2503, 2506]);
});

test('a plain Avro value may begin with bytes that look like a schema id', async () => {
  const [, { id }] = await httpRequest('POST', '/subjects/six/versions', {
    schema: '{"type":"fixed","name":"Six","size":6}',
  });
  await create('six', '--value-schema six');
  const send = (...values) =>
    httpRequest('POST', '/api/v1/topics/six/records', { records: values.map((value) => ({ value })) });
  const [known, unknown] = [id, 99].map((one) => `\0\0\0\0${String.fromCharCode(one)}`);
  const valid = [`${known}a`, `${unknown}a`, `${known}abcdef`, 'abcdef'];
  expect((await send(...valid, `${known}ab`))[1].message).toMatch(/record 4: the value does not fit version 1/);
  expect((await send(...valid, `${unknown}ab`))[1].message).toMatch(/record 4: the value has the schema id 99/);
  await send(...valid);
  expect(await stored('six')).toHaveLength(4);
});

test("errors have Confluent's codes, and the command line shows ours", async () => {
  const codeOf = async (...request) => (await httpRequest(...request))[1].error_code;
  expect([
    await codeOf('GET', '/subjects/nobody/versions'),
    await codeOf('GET', '/subjects/reading/versions/9'),
    await codeOf('GET', '/schemas/ids/99'),
    await codeOf('DELETE', '/subjects/reading/versions/1?permanent=true'),
    await codeOf('GET', '/config/reading'),
    await codeOf('POST', '/subjects/reading/versions', { schema: '"int"' }),
    await codeOf('POST', '/subjects/x/versions', { schema: '{' }),
    await codeOf('POST', '/subjects/x/versions', { schema: `"int"${' '.repeat(600_000)}` }),
    await codeOf('GET', '/subjects/reading/versions/0'),
    await codeOf('PUT', '/config', { compatibility: 'SIDEWAYS' }),
    await codeOf('POST', '/subjects/a%0Ab/versions', { schema: '"int"' }),
    await codeOf('POST', '/subjects/x/versions', { schema: '"int"', ruleSet: { domainRules: [{ name: 'encrypt' }] } }),
  ]).toEqual([40_401, 40_402, 40_403, 40_407, 40_408, 409, 42_201, 42_201, 42_202, 42_203, 42_208, 400]);

  await cli('schema add c - --type avro', '"int"');
  expect(await cli('schema add c - --type avro --dry-run', '"string"')).toMatchObject({
    code: 1,
    out: expect.stringMatching(/can't read/),
  });
  expect((await cli('schema add c - --type avro', '"string"')).error).toContain('SCHEMA_INCOMPATIBLE');
  expect((await cli('schema compatibility c --set none')).out).toBe('NONE\n');
  await cli('schema add c - --type avro', '"string"');
  expect((await cli('schema delete c 1')).out).toBe('Deleted: version 1.\n');
  expect((await cli('schema ls c')).out).toMatch(/^SUBJECT.*\nc +2 +\d+ +AVRO\n$/);
  expect((await cli('schema get c')).out).toBe('"string"\n');
  expect((await cli('schema compatibility c --set default')).out).toBe('BACKWARD\n');
});

test('listings, guids and compatibility tests answer as Confluent does', async () => {
  const get = async (path, headers) => (await httpRequest('GET', path, undefined, undefined, headers))[1];
  for (const [subject, type] of [
    ['l.part', 'int'],
    ['l.part', 'long'],
    ['l.gone', 'int'],
    ['l.alive', 'int'],
  ])
    await httpRequest('POST', `/subjects/${subject}/versions`, { schema: `"${type}"` });
  await httpRequest('DELETE', '/subjects/l.gone');
  await httpRequest('DELETE', '/subjects/l.part/versions/1');
  expect(await get('/subjects?subjectPrefix=l.')).toEqual(['l.alive', 'l.part']);
  expect(await get('/subjects?subjectPrefix=l.&deletedOnly=true&deleted=true')).toEqual(['l.gone']);
  expect(await get('/subjects/l.part/versions?deletedOnly=true')).toEqual([1]);
  expect(await get('/subjects/l.alive/versions?deletedOnly=true')).toEqual([]);
  expect(await get('/schemas?subjectPrefix=l.&deleted=true&offset=1&limit=2')).toMatchObject([
    { subject: 'l.gone', version: 1 },
    { subject: 'l.part', version: 1 },
  ]);

  const { guid, id } = await get('/subjects/l.alive/versions/latest', { 'confluent-client-version': 'python/2.16.1' });
  expect(await get(`/schemas/guids/${guid}`)).toEqual(await get(`/schemas/ids/${id}`));
  const holders = (await get(`/schemas/ids/${id}/subjects?deleted=true`)).filter((name) => name.startsWith('l.'));
  expect(holders).toEqual(['l.alive', 'l.gone', 'l.part']);
  const uses = (await get(`/schemas/ids/${id}/versions`)).filter(({ subject }) => subject.startsWith('l.'));
  expect(uses).toEqual([{ subject: 'l.alive', version: 1 }]);
  const invalid = (query) =>
    httpRequest('POST', `/compatibility/subjects/l.alive/versions/latest${query}`, { schema: '{' });
  expect(await invalid('?verbose=true')).toEqual([
    200,
    { is_compatible: false, messages: [expect.stringMatching(/invalid/)] },
  ]);
  expect(await invalid('')).toMatchObject([422, { error_code: 42_201 }]);
  expect(await get('/contexts')).toEqual(['.']);
  expect((await get('/v1/metadata/id')).scope.clusters['kafka-cluster']).toBe(nodes[1].status().clusterId);
});

test('a subject with normalize treats an equivalent schema as the same version', async () => {
  const register = async (schema) => (await httpRequest('POST', '/subjects/n/versions', { schema }))[1].id;
  expect(await httpRequest('PUT', '/config/n', { normalize: true })).toEqual([200, { normalize: true }]);
  expect(await httpRequest('GET', '/config/n')).toEqual([200, { compatibilityLevel: 'BACKWARD', normalize: true }]);
  const id = await register('{"type":"fixed","name":"N","size":1}');
  expect(await register('{"size":1,"name":"N","type":"fixed"}')).toBe(id);
  await httpRequest('DELETE', '/config/n');
  expect(await register('{"size":1,"name":"N","type":"fixed"}')).not.toBe(id);
});

test('a read-only subject serves its versions and rejects changes, on any node', async () => {
  const codeOf = (...request) => httpRequest(...request).then(([status, body]) => body.error_code ?? status);
  const register = (schema) => codeOf('POST', '/subjects/ro/versions', { schema });
  await register('"int"');
  expect([await codeOf('GET', '/mode/ro'), await codeOf('PUT', '/mode/ro', { mode: 'FORWARD' })]).toEqual([
    40_409, 42_204,
  ]);
  expect((await cli('schema mode ro --set readonly')).out).toBe('READONLY\n');
  expect([
    await register('"int"'),
    await register('"long"'),
    await codeOf('DELETE', '/subjects/ro'),
    await codeOf('PUT', '/config/ro', { compatibility: 'NONE' }),
  ]).toEqual([200, 42_205, 42_205, 42_205]);

  await cli('schema mode ro --set readwrite');
  await cli('schema mode --set readonly_override');
  expect(await register('"long"')).toBe(42_205);
  await cli('schema mode --set readonly');
  expect([await register('"long"'), await codeOf('POST', '/subjects/ro2/versions', { schema: '"int"' })]).toEqual([
    200, 42_205,
  ]);
  expect((await cli('schema mode ro --set default')).out).toBe('READONLY\n');
  expect((await cli('schema mode --set default')).out).toBe('READWRITE\n');
});

test('schema add reads Windows encodings, and Avro files named .json', async () => {
  const avro = '{"type":"record","name":"A",\r\n"fields":[]}\r\n';
  const files = { bom: Buffer.from(`\uFEFF${READING_SCHEMA}\r\n`), wide: Buffer.from(`\uFEFF${avro}`, 'utf16le') };
  for (const [name, bytes] of Object.entries(files)) {
    await writeFile(join(folder, `${name}.json`), bytes);
    expect((await command(['schema', 'add', name, join(folder, `${name}.json`)], { node: nodes[0] })).error).toBe('');
  }
  expect((await cli('schema ls')).out).toMatch(/^bom .* JSON$.*^wide +1 +\d+ +AVRO$/ms);
});

test('topic create warns about settings that are probably mistakes', async () => {
  expect(
    (await cli('topic create slips --value-schema %t-value --message-ttl 5ms --dead-letter-topic slips')).out,
  ).toMatch(/its own dead-letter topic.*slips-value has no schema yet/s);
  expect((await cli('topic alter slips --value-schema reading --message-ttl 5m')).out).toMatch(
    /^Topic slips altered.*\n$/,
  );
  expect((await cli('topic alter slips --dead-letter-topic none')).error).toContain('--reset deadLetterTopic');
});

test('pub treats CRLF as a line ending, but not a lone CR', async () => {
  await cli('pub lines', 'a\r\nb\rc\r\n');
  expect((await cli('sub lines --from start --no-follow')).out).toBe('a\nb\rc\n');
});

test("a subject has the access rules of its topic, and producers can't loosen the schema of a topic that validates records", async () => {
  await httpRequest('PUT', '/api/v1/users/app', { role: 'none', password: 'a-secret-word' });
  await httpRequest('POST', '/api/v1/rules', {
    effect: 'allow',
    user: 'app',
    operations: ['write'],
    resource: 'topic',
    name: 'own',
  });
  const statusAsUser = async (...request) => (await httpRequest(request[0], request[1], request[2], 'app'))[0];
  const register = (schema, references) => statusAsUser('POST', '/subjects/own-value/versions', { schema, references });
  expect(await register('"float"')).toBe(200);
  expect(await httpRequest('GET', '/subjects', undefined, 'app')).toEqual([200, ['own-value']]);
  expect([
    await statusAsUser('GET', '/schemas/ids/1'),
    await statusAsUser('GET', '/subjects/reading/versions/1'),
    await statusAsUser('DELETE', '/subjects/own-value'),
    await statusAsUser('PUT', '/config/own-value', { compatibility: 'NONE' }),
    await register('"float"', [{ name: 'r', subject: 'reading', version: 1 }]),
  ]).toEqual(Array(5).fill(403));
  await create('own', '--value-schema own-value');
  expect([await register('"float"'), await register('"double"')]).toEqual([200, 403]);
});

test('changing a subject that a topic will use, or that its schema refers to, needs the permission to change the topic', async () => {
  const permit = (operations, name) =>
    httpRequest('POST', '/api/v1/rules', { effect: 'allow', user: 'team', operations, resource: 'topic', name });
  await httpRequest('PUT', '/api/v1/users/team', { role: 'write', password: 'a-secret-word' });
  const fixed = (name) => ({ schema: JSON.stringify({ type: 'fixed', name, size: 1 }) });
  const refer = (name, subject) => ({ schema: `["null","${name}"]`, references: [{ name, subject, version: 1 }] });
  await httpRequest('POST', '/subjects/money/versions', fixed('Money'));
  await httpRequest('POST', '/subjects/orders.eu-value/versions', refer('Money', 'money'));
  for (const subject of ['money', 'orders.eu-value'])
    await httpRequest('PUT', `/config/${subject}`, { compatibility: 'NONE' });
  const statusAsUser = async (method, path, body) => (await httpRequest(method, path, body, 'team'))[0];
  const register = (subject) => statusAsUser('POST', `/subjects/${subject}/versions`, { schema: '"bytes"' });
  const used = ['orders.eu-value', 'orders.us-value', 'money', 'event-key'];
  expect(await Promise.all(used.map(register))).toEqual([403, 403, 403, 403]);
  expect(await Promise.all(['orders.free-value', 'orders.eu-key', 'other-value'].map(register))).toEqual([
    200, 200, 200,
  ]);

  // full permissions on the subjects themselves are not enough
  for (const name of ['money', 'event']) await permit(['delete', 'alter-configs'], name);
  for (const subject of ['money', 'event-key'])
    expect([
      await statusAsUser('DELETE', `/subjects/${subject}`),
      await statusAsUser('DELETE', `/subjects/${subject}/versions/1`),
      await statusAsUser('PUT', `/config/${subject}`, { compatibility: 'FULL' }),
      await statusAsUser('DELETE', `/config/${subject}`),
      await statusAsUser('PUT', `/mode/${subject}`, { mode: 'READONLY' }),
      await statusAsUser('DELETE', `/mode/${subject}`),
    ]).toEqual(Array(6).fill(403));

  for (const name of ['orders.eu', 'events.one']) await permit(['alter'], name);
  expect(await Promise.all(used.map(register))).toEqual([200, 403, 200, 403]);
  await permit(['alter'], 'events.*');
  expect(await register('event-key')).toBe(200);
});
