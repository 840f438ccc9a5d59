import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { History } from '../../../src/features/dashboard/history.ts';
import { PrometheusMetrics } from '../../../src/metrics/prometheus.ts';
import { command, inFolder, urlOf, withNode } from '../../support/node-fixture.ts';

const get = async (node, path) => (await fetch(`${urlOf(node)}/api/v1/${path}`)).json();

test('the dashboard serves its page and scripts, and no other file', () =>
  withNode({}, async (node) => {
    const file = (name) => fetch(`${urlOf(node)}/${name}`);
    expect((await file('')).headers.get('content-security-policy')).toMatch(/^default-src 'self'/);
    expect(await (await file('dashboard/app.ts')).text()).toMatch(/function App\(\) +\{/);
    expect(await (await file('')).text()).toMatch(/importmap.*modulepreload" href="dashboard\/layout\.ts/s);
    expect(await (await file('')).text()).not.toMatch(/access\.ts/);
    expect((await file('dashboard/..%2Fpackage.json')).status).toBe(404);
  }));

test('a search resumes where it stopped, across all shards, and finds each record once', () =>
  withNode({ sets: ['defaults.shards=3'] }, async (node) => {
    const records = Array.from({ length: 60 }, (_, i) => ({
      shard: i % 3,
      key: `k${i % 2}`,
      value: `${i} ${'€'.repeat(2000)}`,
    }));
    const headers = { 'content-type': 'application/json' };
    await fetch(`${urlOf(node)}/api/v1/topics/t/records`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ records }),
    });
    const search = async (query, next = '') => {
      const found = await get(node, `topics/t/search?limit=7&${query}${next}`);
      const rest = found.next ? await search(query, `&next=${found.next}`) : [];
      return [...found.records.map(({ value }) => Number.parseInt(value, 10)), ...rest].sort((a, b) => a - b);
    };
    expect(await search('key=k0')).toEqual(Array.from({ length: 30 }, (_, i) => 2 * i));
    expect(await search('from=-1')).toEqual([57, 58, 59]);
    expect(await search('from=-1', '&next=1')).toEqual([58, 59]);
    expect(await search('shard=0&shard=1&contains=9')).toEqual([19, 49]);
    for (const wrong of ['limit=0', 'from=soon', 'from=2030-02-31', 'next=x', 'shard=-1'])
      expect(await get(node, `topics/t/search?${wrong}`), wrong).toMatchObject({ code: 'REQUEST_INVALID' });
    expect(await get(node, 'topics/t/value?offset=20')).toMatchObject({ code: 'NOT_FOUND' });
  }));

test("stored bytes are priced at the engine's configured rate", () =>
  withNode({ sets: ['engines.local={use: local-file, prices: {perGbMonth: 2}}'] }, async (node) => {
    await command(['pub', 't', 'x'.repeat(1000)], { node });
    const [{ bytes, perMonth }] = (await get(node, 'usage')).topics[0].stored;
    expect(bytes).toBeGreaterThan(1000);
    expect((perMonth * 2 ** 30) / bytes).toBeCloseTo(2);
    const { engines } = await get(node, 'engines?stored');
    expect(engines.find(({ isDefault }) => isDefault)).toMatchObject({ storedBytes: bytes, fill: { of: 'disk' } });
  }));

test("deleting a user ends the user's event stream", () =>
  withNode({ sets: ['access.anonymous=refused'] }, async (node) => {
    const basicAuth = (user, password) => ({ authorization: `Basic ${btoa(`${user}:${password}`)}` });
    const user = `${urlOf(node)}/api/v1/users/viewer`;
    const admin = basicAuth('admin', node.firstPassword);
    const body = JSON.stringify({ password: 'a long password', role: 'admin' });
    await fetch(user, { method: 'PUT', headers: { ...admin, 'content-type': 'application/json' }, body });
    const events = await fetch(`${urlOf(node)}/api/v1/events`, { headers: basicAuth('viewer', 'a long password') });
    await fetch(user, { method: 'DELETE', headers: admin });
    expect(await events.text()).toMatch(/^event: status\ndata: \{"ready":true/);
  }));

test('the history keeps one hour of rates', async () => {
  const [clock, metrics] = [new VirtualClock(), new PrometheusMetrics()];
  const { points } = new History(metrics, clock);
  await clock.advance(3_700_000);
  metrics.counter('robust_append_bytes_total', 'bytes').value += 500;
  await clock.advance(10_000);
  expect(points).toHaveLength(720);
  expect(points.slice(-3).map(({ writtenBytes }) => writtenBytes)).toEqual([0, 100, 0]);
});

test('the live status does not name a topic that the user may not describe', () =>
  inFolder(async (folder) => {
    const data = `data=${folder}`;
    await withNode({ sets: [data, 'engines.old.use=local-file', 'access.anonymous=admin'] }, async (node) => {
      for (const name of ['news', 'salaries']) await command(['topic', 'create', name, '--engine', 'old'], { node });
      await command(['acl', 'add', 'deny', 'anonymous', 'all', 'topic', 'salaries'], { node });
    });
    await withNode({ sets: [data, 'access.anonymous=read'] }, async (node) => {
      let text = '';
      for await (const chunk of (await fetch(`${urlOf(node)}/api/v1/events`)).body) {
        text += Buffer.from(chunk);
        if (text.includes('\n\n')) break;
      }
      expect(text).toMatch(/ENGINE_UNKNOWN.*news/);
      expect(text).not.toMatch(/salaries/);
    });
  }));
