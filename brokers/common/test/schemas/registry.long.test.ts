import { StorageError, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { SchemaRegistry } from '../../src/schemas/registry.ts';
import { SchemaThread } from '../../src/schemas/thread.ts';

const avro = (schema, references = []) => ({ type: 'AVRO', schema: JSON.stringify(schema), references });
const record = (name, ...fields) => ({ type: 'record', name, fields });
const topic = (settings) => ({ name: 't', settings });
const framed = (id, ...body) => Buffer.from([0, 0, 0, 0, id, ...body]);
const codeOf = (promise) => promise.then(() => 'ok').catch(({ code }) => code);

/** Opens a node's registry. Each event from its Meta watch is delayed until `gate` resolves. */
async function open(meta, { gate = () => {}, ...changed } = {}) {
  const own = {
    get: (key) => meta.get(key),
    list: (page) => meta.list(page),
    commit: (change) => meta.commit(change),
    async *watch(options) {
      for await (const events of meta.watch(options)) {
        await gate();
        yield events;
      }
    },
    ...changed,
  };
  const registry = await SchemaRegistry.open({
    meta: own,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
  });
  onTestFinished(() => registry.close());
  return registry;
}

test('nodes that register concurrently, with lagging watches and lost responses, agree on ids and versions', async () => {
  const meta = new MemoryMeta();
  let commits = 0;
  const commit = async (change) => {
    const result = await meta.commit(change);
    if (++commits % 7 === 0) throw new StorageError('META_UNAVAILABLE', 'the response was lost');
    return result;
  };
  const gate = () => new Promise((resolve) => setTimeout(resolve, commits % 3));
  const nodes = await Promise.all([1, 2, 3].map(() => open(meta, { gate, commit })));
  const register = (node, subject, schema) =>
    node.register(subject, schema).catch((error) => (error.retryable ? register(node, subject, schema) : error.code));
  const schemaOf = (n) => avro(record('R', { name: `f${n}`, type: 'int', default: 0 }));
  const requests = nodes.flatMap((node, at) =>
    Array.from({ length: 12 }, (_, n) => ({ node, subject: `s${(n + at) % 2}`, schema: schemaOf((n * 5 + at) % 8) })),
  );
  const responses = await Promise.all(requests.map(({ node, subject, schema }) => register(node, subject, schema)));

  for (const node of [...nodes, await open(meta)]) {
    const catalog = await node.catalog();
    for (const [at, { subject, schema }] of requests.entries()) {
      expect(catalog.version(subject, responses[at].version)).toEqual(responses[at]);
      expect(catalog.schema(responses[at].id).schema).toBe(schema.schema);
    }
    for (const subject of catalog.subjects()) {
      const versions = catalog.versions(subject);
      expect(versions.map(({ version }) => version)).toEqual(versions.map((_, at) => at + 1));
      expect(new Set(versions.map(({ id }) => id)).size).toBe(versions.length);
    }
  }
  expect(new Set(responses.map(({ id }) => id)).size).toBe(new Set(requests.map(({ schema }) => schema.schema)).size);

  // each is compatible with the empty subject, but not with the others
  const rivals = await Promise.all(['int', 'string', 'null'].map((type, at) => register(nodes[at], 'one', avro(type))));
  expect(rivals.filter((answer) => answer === 'SCHEMA_INCOMPATIBLE')).toHaveLength(2);
});

test('a node with a lagging watch accepts a new schema id; without Meta it accepts valid records and rejects none permanently', async () => {
  const meta = new MemoryMeta();
  const asked = Promise.withResolvers();
  let isMetaDown = false;
  const get = (key) => {
    asked.resolve();
    return isMetaDown ? Promise.reject(new StorageError('META_UNAVAILABLE', 'away')) : meta.get(key);
  };
  const [one, late] = [await open(meta), await open(meta, { gate: () => asked.promise, get })];
  const { id } = await one.register('t-value', avro('int'));
  const check = (value) => codeOf(late.records.check(topic({ valueSchema: '%t-value' }), [{ key: null, value }]));
  expect(await check(framed(id, 2))).toBe('ok');
  expect(await check(framed(id + 1, 2))).toBe('SCHEMA_MISMATCH');
  isMetaDown = true;
  expect([await check(framed(id, 2)), await check(framed(id + 1, 2))]).toEqual(['ok', 'META_UNAVAILABLE']);
  expect((await late.catalog(id)).schema(id).schema).toBe('"int"');
});

test('rules, references and deletion', async () => {
  const meta = new MemoryMeta();
  const registry = await open(meta);
  const field = (more) => avro(record('R', { name: 'a', type: 'int', ...more }));
  await registry.register('s', avro(record('R')));
  await registry.register('s', field({ default: 0 }));
  const verdicts = {};
  for (const rule of ['NONE', 'BACKWARD', 'BACKWARD_TRANSITIVE', 'FORWARD', 'FULL', 'FULL_TRANSITIVE']) {
    await registry.setCompatibility('s', rule);
    const tried = await Promise.all(
      [field(), field({ type: 'long', default: 0 })].map((one) => registry.conflicts('s', one)),
    );
    verdicts[rule] = tried.map((conflicts) => conflicts.length === 0);
  }
  expect(verdicts).toEqual({
    NONE: [true, true],
    BACKWARD: [true, true],
    BACKWARD_TRANSITIVE: [false, true],
    FORWARD: [true, false],
    FULL: [true, false],
    FULL_TRANSITIVE: [false, false],
  });

  const outer = avro(record('Outer', { name: 'r', type: 'R' }), [{ name: 'R', subject: 's', version: -1 }]);
  const { id } = await registry.register('outer', outer);
  const steps = [
    ['s', 2, false, 'SCHEMA_REFERENCED'],
    ['outer', 'all', true, 'SCHEMA_NOT_DELETED'],
    ['outer', 'all', false, 'ok'],
    ['outer', 1, false, 'SCHEMA_DELETED'],
    ['s', 'all', false, 'ok'],
    // records of `outer` can still be read
    ['s', 'all', true, 'SCHEMA_REFERENCED'],
    ['outer', 'latest', true, 'ok'],
    ['s', 'all', true, 'ok'],
    ['s', 'all', true, 'SUBJECT_UNKNOWN'],
  ];
  for (const [subject, which, isPermanent, code] of steps)
    expect([subject, which, await codeOf(registry.delete(subject, which, isPermanent))]).toEqual([
      subject,
      which,
      code,
    ]);
  expect((await meta.list({ prefix: 'schema/' })).entries.map(({ key }) => key)).toEqual(['schema/head']);
  expect(await codeOf(registry.register('outer', outer))).toBe('SCHEMA_INVALID');

  // more versions than one commit can delete; a schema is kept while any subject uses it
  await registry.setCompatibility(undefined, 'NONE');
  for (let size = 1; size <= 130; size++) await registry.register('many', avro({ type: 'fixed', name: 'F', size }));
  expect(await registry.register('other', avro({ type: 'fixed', name: 'F', size: 1 }))).toEqual({
    version: 1,
    id: id + 1,
  });
  await registry.delete('many', 'all', false);
  expect(await registry.delete('many', 'all', true)).toEqual(Array.from({ length: 130 }, (_, at) => at + 1));
  expect((await meta.list({ prefix: 'schema/id/' })).entries.map(({ key }) => key)).toEqual([`schema/id/${id + 1}`]);
});

test('a runaway pattern times out, and its client does not block others', async () => {
  const registry = await open(new MemoryMeta());
  await registry.register('s', { type: 'JSON', schema: '{"pattern":"^(a+)+$"}', references: [] });
  const check = (name, text) =>
    registry.records.check(topic({ valueSchema: 's' }), [{ value: Buffer.from(`"${text}"`) }], { name });

  const [first, ...queued] = Array.from({ length: 50 }, () =>
    check('slow', `${'a'.repeat(60)}!`).catch((error) => error),
  );
  for (let round = 0; round < 60; round++) await check('other', 'aaa');
  expect(await first).toMatchObject({ code: 'TIMEOUT', retryable: true, outcome: 'none' });
  await registry.close();
  // round-robin alone would have run all 50 by now
  expect((await Promise.all(queued)).filter(({ code }) => code === 'CLOSED').length).toBeGreaterThan(25);
});

test("a client's queued registrations and compatibility tests do not come before another client's", async () => {
  const registry = await open(new MemoryMeta());
  const large = (n) =>
    avro(record(`R${n}`, ...Array.from({ length: 1000 }, (_, at) => ({ name: `f${at}`, type: 'int' }))));
  const done = [];
  const client = { name: 'busy' };
  const busy = Array.from({ length: 60 }, (_, n) =>
    n % 2 === 0
      ? registry.register(`s${n}`, large(n), { client })
      : registry.conflicts('s', large(n), undefined, client),
  );
  const other = registry.register('other', avro('int'), { client: { name: 'other' } });
  await Promise.all([...busy, other].map((one) => one.then(() => done.push(one))));
  expect(done.indexOf(other)).toBeLessThan(10);
});

test("a thread's start does not count against the time limit, and an idle thread ends", async () => {
  const clock = new VirtualClock();
  const thread = new SchemaThread(clock);
  onTestFinished(() => thread.close());
  const source = () => ({ type: 'AVRO', schema: '"int"', imports: [] });
  const forms = thread.run({ kind: 'forms', key: 1 }, [{ key: 1, source }], 1000);
  await clock.advance(30_000);
  expect(await forms).toHaveProperty('exact');
  await clock.advance(61_000);
  expect(clock.pending).toBe(0);
});

test('a schema is not registered if a version that it references is deleted during the compatibility check', async () => {
  const registry = await open(new MemoryMeta());
  await registry.register('inner', avro(record('R')));
  const outer = avro(['null', 'R'], [{ name: 'R', subject: 'inner', version: 1 }]);
  const beforeAdding = () => registry.delete('inner', 'all', false);
  expect(await codeOf(registry.register('outer', outer, { beforeAdding }))).toBe('SCHEMA_INVALID');
});
