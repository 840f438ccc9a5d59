import { once } from 'node:events';
import { createServer } from 'node:http';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { SchemaRegistry } from '../../../../brokers/common/src/schemas/registry.ts';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { RequestPacer } from '../../../src/features/mirror/request-pacer.ts';
import { SchemaMirror } from '../../../src/features/mirror/schema-mirror.ts';
import { SourceRegistry } from '../../../src/features/mirror/source-registry.ts';
import { following, startSite } from './site.ts';

const poll = (read) => expect.poll(read, { timeout: 60_000 });
const schemaOf = (id) => JSON.stringify({ type: 'fixed', name: 'F', size: id });

/** Has Karapace's routes, and pages of five. Each subject has one schema, whose id is its position plus one. */
async function startSource(subjects) {
  const source = { requests: [], hasOffset: true, intercept: undefined };
  const versionOf = (subject, at) => ({ subject, version: 1, id: at + 1, schema: schemaOf(at + 1) });
  const answer = ({ pathname, searchParams }) => {
    const [, kind, name, third, fourth] = pathname.split('/');
    const all = subjects.map(versionOf);
    const offset = source.hasOffset ? Number(searchParams.get('offset')) : 0;
    if (kind === 'config') return name ? undefined : {};
    if (name === undefined) return (kind === 'subjects' ? subjects : all).slice(offset, offset + 5);
    const found = all.find(({ subject, id }) => subject === name || `${id}` === third);
    if (kind === 'subjects') return found && (fourth ? found : [1]);
    return found && (fourth ? { versions: [found] }[fourth] : found);
  };
  const server = createServer((request, response) => {
    source.requests.push(request);
    if (source.intercept?.(request, response)) return;
    const body = answer(new URL(request.url, source.url));
    response.writeHead(body ? 200 : 404).end(JSON.stringify(body ?? { error_code: 40_401 }));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return Object.assign(source, { url: `http://127.0.0.1:${server.address().port}` });
}

async function sides(subjects, timeoutMs = 15_000) {
  const source = await startSource(subjects);
  const { storage } = await openNode();
  const closing = new AbortController();
  const world = { clock: systemClock, random: systemRandom, logger: silentLogger };
  const registry = await SchemaRegistry.open({ ...world, meta: new MemoryMeta(), signal: closing.signal });
  onTestFinished(async () => {
    closing.abort();
    await Promise.all([registry.close(), storage.close()]);
  });
  await registry.setMode(undefined, 'IMPORT', true);
  const calls = new LocalNodes(systemClock);
  storage.placement.nodes = () => [{ id: 1 }, { id: 2 }];
  const mirrorOn = (id) => {
    const config = {
      source: { name: 'old', timeoutMs, refreshIntervalMs: 20 },
      from: { url: source.url, user: `${id}`, password: '' },
    };
    const mirror = new SchemaMirror({ ...world, ...config, registry, storage, node: { id }, nodes: calls.of(id) });
    onTestFinished(() => mirror.close());
    return mirror;
  };
  const mirror = mirrorOn(1);
  const compare = async (options = {}) =>
    (await mirror.compareFor(['orders'], { isWholeSource: false, ...options })).map(
      ({ kind, topic = '-', subject = '-' }) => `${kind} ${topic} ${subject}`,
    );
  return { source, registry, mirror, mirrorOn, compare, names: () => registry.knownCatalog.names() };
}

test('all pages are copied, a comparison reads no unchanged subject again, and a new id is fetched', async () => {
  const subjects = [...'abcdefghijk', 'orders-value'];
  const { source, mirror, compare, names } = await sides(subjects);
  expect([await compare(), names()]).toEqual([[], subjects]);
  source.requests.length = 0;
  expect(await compare()).toEqual([]);
  expect(source.requests.filter(({ url }) => url.includes('/versions'))).toMatchObject([
    { url: '/subjects/orders-key/versions?deleted=true' },
  ]);
  await mirror.copy({ id: subjects.push('z') });
  expect(names()).toEqual(subjects);
});

test("a list that cannot be paged is reported, and the topic's subject is still copied", async () => {
  const { source, compare, names } = await sides([...'abcdef', 'orders-value']);
  source.hasOffset = false;
  source.intercept = ({ url }, response) => url.startsWith('/schemas?') && response.writeHead(404).end();
  expect([await compare(), names()]).toEqual([['unknown - -'], [...'abcde', 'orders-value']]);
});

test('outside import mode nothing is copied, and each missing subject counts unless it is of another topic', async () => {
  const subjects = ['old'];
  const { source, registry, compare, names } = await sides(subjects);
  await compare();
  await registry.setMode(undefined, 'READWRITE', true);
  expect(await compare()).toEqual([]);
  subjects.push('denied', 'orders-value', 'com.Order', 'other-value');
  source.intercept = ({ url }, response) => url.includes('denied') && response.writeHead(403).end();
  const found = (other) => [
    'different orders orders-value',
    'different - com.Order',
    `${other} - other-value`,
    'unknown - denied',
  ];
  expect([await compare(), await compare({ isWholeSource: true })]).toEqual([found('note'), found('different')]);
  expect(names()).toEqual(['old']);
});

test('a registry that hangs, or a cancelled comparison, gives no answer', async () => {
  const { source, compare } = await sides(['a'], 100);
  expect([await compare({ signal: AbortSignal.abort() }), source.requests]).toEqual([['unknown - -'], []]);
  source.intercept = () => true;
  expect(await compare()).toEqual(['unknown - -']);
});

test('one node polls and shares its status, and another takes over when it cannot reach the registry', async () => {
  const subjects = [':.other:a'];
  const { source, mirror, mirrorOn, names } = await sides(subjects);
  const isFirst = ({ headers }) => headers.authorization === `Basic ${btoa('1:')}`;
  source.intercept = ({ url }, response) => url.includes('other') && response.end('[1]');
  const second = mirrorOn(2);
  for (const one of [mirror, second]) await one.start();
  await poll(() => second.status()).toMatchObject({ state: 'following', refused: [{ subject: subjects[0] }] });
  expect(source.requests.every(isFirst)).toBe(true);
  source.intercept = (request, response) => isFirst(request) && response.destroy();
  subjects.push('b');
  await poll(names).toEqual(['b']);
});

test('requests are paced, and wait for Retry-After unless that exceeds the timeout', async () => {
  const source = await startSource([]);
  let now = 0;
  const timer = (ms, run) =>
    systemClock.timer(0, () => {
      now += ms;
      run();
    });
  const clock = { monotonic: () => now, wall: () => now, timer: (ms, run) => systemClock.timer(ms, run) };
  const pacer = new RequestPacer({ ...clock, timer });
  const remote = new SourceRegistry({
    url: source.url,
    timeoutMs: 30_000,
    clock,
    pacer,
    signal: new AbortController().signal,
  });
  for (let sent = 0; sent <= 75; sent++) await remote.get('/config');
  expect(now).toBe(2000);
  const waits = [new Date(10_000).toUTCString(), '5', ''];
  source.intercept = (_, response) =>
    waits.length > 0 && response.writeHead(429, { 'retry-after': waits.shift() }).end();
  expect([await remote.get('/config'), now]).toEqual([{}, 16_000]);
  waits.push('60');
  for (let tries = 0; tries < 2; tries++) await expect(remote.get('/config')).rejects.toThrow('limits the rate');
  expect(source.requests).toHaveLength(81);
});

test("without schemaRegistry, no new schema gets an id of the source's records, even after the source is gone", async () => {
  const [source, copy] = [await startSite(), await startSite()];
  const register = async (size) =>
    (await copy.http('POST', `/subjects/s${size}/versions`, { schema: schemaOf(size) })).id;
  const value = '\0\0\0\0\x01x';
  await source.run('topic create orders --shards 1');
  await source.run(`pub orders ${value}`);
  expect(await register(1)).toBe(1);
  await copy.restart(following(source));
  await poll(() => copy.run('mirror status')).toMatch(/orders +old +following +0 /);
  await copy.run('mirror promote orders --force');
  await copy.restart([]);
  expect(await register(2)).toBe(1_000_000_001);
  const { decodedValue } = await copy.http('POST', '/api/v1/decode', { topic: 'orders', value });
  expect(decodedValue).toEqual({ error: expect.stringContaining('the source old') });
});

test('polls read the rules in turn, and a comparison of the whole source reads them all', async () => {
  const { source, mirror, compare } = await sides(Array.from({ length: 52 }, (_, at) => `s${at}`));
  const rules = () => source.requests.flatMap(({ url }) => /^\/config\/s(\d+)/.exec(url)?.[1] ?? []).map(Number);
  await compare();
  source.requests.length = 0;
  expect([await compare({ isWholeSource: true }), rules().length]).toEqual([[], 52]);
  source.requests.length = 0;
  await mirror.start();
  await poll(rules).toContain(19);
  expect(rules().slice(0, 20)).toEqual([...Array(20).keys()]);
  const urls = source.requests.map(({ url }) => url);
  expect(urls[urls.indexOf('/config/s9') + 1]).toBe('/subjects?deleted=true');
});
