import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { urlOf } from '../../support/node-fixture.ts';
import { following, startSite } from './site.ts';

const poll = (read) => expect.poll(read, { timeout: 60_000 });
const record = (name, type) => JSON.stringify({ type: 'record', name, fields: [{ name: 'f', type }] });
const register = (site, subject, body, user) => site.http('POST', `/subjects/${subject}/versions`, body, user);
const contentOf = (site) =>
  Promise.all(['/schemas?deleted=true', '/schemas', '/config/orders-value'].map((path) => site.http('GET', path)));

/** A proxy in front of the source's registry. `intercept` returns true if it has handled the request. */
async function startProxy(source) {
  const proxy = { seen: new Set(), intercept: undefined };
  const server = createServer(async (request, response) => {
    proxy.seen.add(`${request.method} ${request.headers.authorization}`);
    if (proxy.intercept?.(request, response)) return;
    const answer = await fetch(urlOf(source.node) + request.url);
    response.writeHead(answer.status).end(await answer.text());
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const sets = [`url=http://127.0.0.1:${server.address().port}`, 'user=me', 'password=secret'];
  return Object.assign(proxy, { sets: following(source, ...sets.map((set) => `schemaRegistry.${set}`)) });
}

async function startWithoutRegistry(source, copy) {
  await copy.restart([...following(source), 'tables.dir=./tables']);
  await poll(() => copy.run('mirror status')).toMatch(/orders +old +following +0 /);
}

test('a registry is copied with its ids, versions, references, deletions and rules, until it is made writable', async () => {
  const source = await startSite();
  await source.run('schema mode --set import');
  await register(source, 'z%2Fmoney', { schema: record('Money', 'int'), id: 40, version: 3 });
  const references = [{ name: 'Money', subject: 'z/money', version: 3 }];
  await register(source, 'orders-value', { schema: record('Order', 'Money'), references, id: 7 });
  await source.addUser('app', 'write topic orders');
  expect((await register(source, 'orders-value', { schema: '"int"', id: 8 }, 'app')).error_code).toBe(40_301);
  expect(await register(source, 'orders-value', { schema: '"int"', id: 8 })).toEqual({ id: 8 });
  await source.run('schema compatibility orders-value --set none');
  await source.run('schema mode --set readwrite');
  await source.http('DELETE', '/subjects/orders-value/versions/1');
  await source.http('DELETE', '/subjects/z%2Fmoney');

  const proxy = await startProxy(source);
  const copy = await startSite(proxy.sets);
  await poll(() => contentOf(copy)).toEqual(await contentOf(source));
  expect((await contentOf(copy))[0].map(({ id }) => id)).toEqual([7, 8, 40]);
  expect((await register(copy, 'new', { schema: '"null"' })).error_code).toBe(42_205);
  await copy.restart();
  await register(source, 'orders-value', { schema: '"long"' });
  await source.http('DELETE', '/subjects/orders-value/versions/2');
  await poll(() => contentOf(copy)).toEqual(await contentOf(source));
  expect([...proxy.seen]).toEqual([`GET Basic ${btoa('me:secret')}`]);

  await copy.run('schema mode --set readwrite');
  await copy.restart();
  expect(await register(copy, 'new', { schema: '"null"' })).toEqual({ id: 1_000_000_001 });
});

test('readers and tables get a schema that no round has copied, and a failing registry blocks the promotion', async () => {
  const source = await startSite();
  await source.run('topic create orders --shards 1');
  const proxy = await startProxy(source);
  proxy.intercept = ({ url }, response) => url.startsWith('/subjects?') && response.end('<html>');
  const copy = await startSite([...proxy.sets, 'tables.dir=./tables']);
  await poll(() => copy.run('mirror status')).toMatch(/orders +old +following.*is not JSON/s);
  await register(source, 'other', { schema: '"int"' });
  expect(await copy.http('GET', '/schemas/ids/1')).toEqual({ schema: '"int"' });
  expect((await copy.http('GET', '/schemas/ids/9')).error_code).toBe(40_403);

  await register(source, 'orders-value', { schema: record('Order', 'int') });
  await source.run('pub orders \0\0\0\0\x02\x04');
  await copy.run('topic alter orders --table-every 1s --table-schema orders-value');
  await poll(() => copy.http('GET', '/api/v1/tables/orders')).toMatchObject({ rows: 1, undecoded: 0 });

  proxy.intercept = (_, response) => response.writeHead(401).end();
  expect((await copy.http('GET', '/schemas/ids/9')).error_code).toBe(503);
  await expect(copy.run('mirror promote orders')).rejects.toThrow(/MIRROR_NOT_READY.*status 401/);
  proxy.intercept = undefined;
  expect(await copy.run('mirror promote orders')).toContain('schema mode --set readwrite');

  proxy.intercept = () => true;
  await copy.restart([...proxy.sets, 'tables.dir=./tables', 'sources.old.timeoutMs=100']);
  await poll(() => copy.run('status')).toContain('registry cannot be read: no response within 100 ms');
});

test('a registry that is in use is left alone, and a clash of ids is reported until it is resolved', async () => {
  const [source, copy] = [await startSite(), await startSite()];
  await source.run('topic create orders --shards 1');
  await register(source, 'orders-value', { schema: '"int"' });
  await register(copy, 'orders-value', { schema: '"string"' });
  await startWithoutRegistry(source, copy);
  await copy.restart((await startProxy(source)).sets);
  await poll(() => copy.run('status')).toContain('not in import mode');
  expect(await copy.run('mirror status')).toContain('schema mode --set import');
  await expect(copy.run('schema mode --set import')).rejects.toThrow('--force');
  await copy.run('schema mode --set import --force');
  await poll(() => copy.run('mirror status')).toContain('orders-value lacks version 1: the id 1 belongs to another');
  await expect(copy.run('mirror promote orders')).rejects.toThrow('orders-value is not completely copied');
  for (const query of ['', '?permanent=true']) await copy.http('DELETE', `/subjects/orders-value${query}`);
  await copy.run('mirror promote orders');
  expect(await copy.http('GET', '/schemas/ids/1')).toEqual({ schema: '"int"' });
  await copy.run('schema mode --set readwrite');
  await poll(() => copy.run('mirror status')).toMatch(/ off$/m);
  expect(await copy.run('mirror status')).not.toContain('--set import');
});

/** The id 1 is a different schema on each side, 2 is the same, 3 differs only in what it refers to, and 4 is ours. */
async function startClashing() {
  const [source, copy] = [await startSite(), await startSite()];
  const references = [{ name: 'Order', subject: 'orders-value', version: 1 }];
  for (const site of [source, copy]) {
    await register(site, 'orders-value', { schema: record('Order', site === source ? 'int' : 'long') });
    await register(site, 'same', { schema: '"int"' });
    await register(site, 'outer', { schema: record('Outer', 'Order'), references });
  }
  await register(copy, 'only-here', { schema: '"null"' });
  await source.run('topic create orders --shards 1');
  await source.run('pub orders \0\0\0\0\x01\x04');
  await copy.run('topic create own');
  await startWithoutRegistry(source, copy);
  const proxy = await startProxy(source);
  proxy.intercept = (_, response) => response.writeHead(500).end();
  await copy.restart([...proxy.sets, 'tables.dir=./tables']);
  await poll(() => copy.run('mirror status')).toMatch(/orders +old +following +0 /);
  const statuses = (...ids) =>
    Promise.all(ids.map(async (id) => (await copy.http('GET', `/schemas/ids/${id}`)).error_code ?? 200));
  return { source, copy, proxy, statuses };
}

test('no reader of a mirror gets a local schema for an id of the source, even after the source is gone', async () => {
  const { source, copy, proxy, statuses } = await startClashing();
  const decode = async (topic) =>
    (await copy.http('POST', '/api/v1/decode', { topic, value: '\0\0\0\0\x01\x04' })).decodedValue;
  expect(await statuses(1, '1?subject=own-value', '1?subject=orders-value')).toEqual([200, 200, 503]);
  proxy.intercept = undefined;
  await poll(() => copy.run('mirror status')).toContain('other schemas here: 1, 3');
  expect(await statuses(1, '1?subject=orders-value', 2, 3, 4)).toEqual([409, 409, 200, 409, 200]);
  await register(source, 'later', { schema: '"bytes"' });

  await expect(copy.run('mirror promote orders')).rejects.toThrow('the id 1 belongs to another schema here');
  await copy.run('mirror promote orders --force');
  await copy.restart([]);
  expect(await statuses(1, '1?subject=own-value', 2, 4)).toEqual([409, 200, 200, 409]);
  expect(await decode('orders')).toEqual({ error: expect.stringContaining('another schema at the source old') });
  expect(await decode('own')).toMatchObject({ json: '{"f":2}' });
  await copy.run('topic delete orders');
  expect(await statuses(1)).toEqual([200]);
});

test('the table of a mirror waits until a local schema has given up the id of the source', async () => {
  const { copy, proxy } = await startClashing();
  proxy.intercept = undefined;
  await copy.run('schema mode --set import --force');
  await copy.run('topic alter orders --table-every 1s --table-schema orders-value');
  const table = () => copy.http('GET', '/api/v1/tables/orders');
  await poll(async () => JSON.stringify(await table())).toMatch(/another schema at the source old|"rows":1/);
  expect((await table()).rows).toBe(0);
  proxy.intercept = (_, response) => response.writeHead(500).end();
  for (const subject of ['outer', 'orders-value'])
    for (const query of ['', '?permanent=true']) await copy.http('DELETE', `/subjects/${subject}${query}`);
  proxy.intercept = undefined;
  await poll(table).toMatchObject({ rows: 1, undecoded: 0 });
});

test('a subject that cannot be read delays no other, and an id that the source reuses is noticed', async () => {
  const source = await startSite();
  await source.run('topic create orders --shards 1');
  for (const subject of ['forbidden', 'orders-value']) await register(source, subject, { schema: '"int"' });
  const proxy = await startProxy(source);
  proxy.intercept = ({ url }, response) => url.includes('forbidden') && response.writeHead(403).end();
  const copy = await startSite(proxy.sets);
  await poll(() => copy.run('mirror status')).toContain('status 403');
  expect(await copy.http('GET', '/subjects')).toEqual(['orders-value']);

  for (const subject of ['forbidden', 'orders-value'])
    for (const query of ['', '?permanent=true']) await source.http('DELETE', `/subjects/${subject}${query}`);
  await source.run('schema mode --set import');
  await register(source, 'orders-value', { schema: '"string"', id: 1, version: 1 });
  await poll(() => copy.http('GET', '/schemas/ids/1')).toMatchObject({ error_code: 409 });
});

test('local consumers keep their schemas, because no mirror starts while an id could clash', async () => {
  const [source, copy] = [await startSite(), await startSite()];
  await source.run('topic create orders --shards 1');
  for (const site of [source, copy]) await register(site, 'same', { schema: '"null"' });
  await register(source, 'orders-value', { schema: '"int"' });
  for (const schema of ['"string"', '"bytes"']) await register(copy, schema.slice(1, -1), { schema });
  const proxy = await startProxy(source);
  proxy.intercept = (_, response) => response.writeHead(500).end();
  await copy.restart(proxy.sets);
  const local = () => Promise.all([2, 3].map(async (id) => (await copy.http('GET', `/schemas/ids/${id}`)).schema));
  await poll(() => copy.run('mirror status')).toMatch(/orders +old +following|topic orders is not mirrored/);
  expect(await local()).toEqual(['"string"', '"bytes"']);

  proxy.intercept = undefined;
  await poll(() => copy.run('mirror status')).toMatch(/topic orders is not mirrored: .* ids .*: 2, 3\./);
  expect(await local()).toEqual(['"string"', '"bytes"']);
  for (const subject of ['string', 'bytes'])
    for (const query of ['', '?permanent=true']) await copy.http('DELETE', `/subjects/${subject}${query}`);
  await poll(() => copy.run('mirror status')).toMatch(/orders +old +following +0 /);
});

test('without schemaRegistry, the id in a copied record stands only for an imported schema', async () => {
  const [source, copy] = [await startSite(), await startSite()];
  await source.run('topic create orders --shards 1');
  const framed = (id) => `\0\0\0\0${String.fromCharCode(id)}\x04`;
  for (const id of [1, 7]) await source.run(`pub orders ${framed(id)}`);
  await register(copy, 'orders-value', { schema: record('Order', 'int') });
  await copy.run('schema mode --set import --force');
  await register(copy, 'orders-value', { schema: record('Order', 'long'), id: 7 });
  await startWithoutRegistry(source, copy);
  const [refused, decoded] = [{ error: expect.stringContaining('the source old') }, { json: '{"f":2}' }];
  const read = async () =>
    (await copy.http('GET', '/api/v1/topics/orders/search?decode=true')).records.map((one) => one.decodedValue);
  expect(await read()).toMatchObject([refused, decoded]);
  expect((await copy.http('GET', '/schemas/ids/1?subject=orders-value')).error_code).toBe(409);
  expect(await copy.http('GET', '/schemas/ids/1')).toHaveProperty('schema');

  await copy.run('mirror promote orders --force');
  await copy.run(`pub orders ${framed(1)}`);
  await copy.restart(['tables.dir=./tables']);
  expect(await read()).toMatchObject([refused, decoded, decoded]);
  await copy.run('topic alter orders --table-every 1s --table-schema orders-value');
  await poll(() => copy.http('GET', '/api/v1/tables/orders')).toMatchObject({ rows: 3, undecoded: 1 });
});
