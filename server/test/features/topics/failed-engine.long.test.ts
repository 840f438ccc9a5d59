import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { command, urlOf, withNode } from '../../support/node-fixture.ts';

test('a change that begins to use a failed engine gets a warning, also before it is made', async () => {
  const store = createServer((request, response) => {
    request.resume();
    response.writeHead(403).end('<Error><Code>SignatureDoesNotMatch</Code></Error>');
  }).listen(0, '127.0.0.1');
  await once(store, 'listening');
  onTestFinished(() => void store.close());
  const endpoint = `http://127.0.0.1:${store.address().port}`;
  const bad = { use: 's3', bucket: 'bucket', endpoint, accessKeyId: 'dummy', secretAccessKey: 'wrong' };
  await withNode({ sets: [`engines.bad=${JSON.stringify(bad)}`] }, async (node) => {
    const warningOf = async (line) => {
      const { code, out, error } = await command(line.split(' '), { node });
      expect(code, error).toBe(0);
      return /engine bad has failed, so (.*) until/.exec(out + error)?.[1];
    };
    const status = () => node.status().engines.find(({ instance }) => instance === 'bad').health.status;
    await expect.poll(status, { timeout: 30_000 }).toBe('failed');
    expect(await warningOf('topic create orders')).toBeUndefined();
    expect(await warningOf('topic create other --engine bad --dry-run')).toBe('producers cannot write');
    expect(await warningOf('topic alter orders --engine bad --dry-run')).toBe('producers cannot write');
    const effects = await fetch(`${urlOf(node)}/api/v1/topics/orders/effects`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ settings: { engine: 'bad' } }),
    });
    expect((await effects.json()).warnings).toEqual([expect.stringContaining('producers cannot write')]);
    expect(await warningOf('topic alter orders --archive-to bad')).toBe('no records move there');
    expect(await warningOf('topic alter orders --retention 30d')).toBeUndefined();
    expect(await warningOf('topic alter orders --table-to bad --dry-run')).toBe('nothing is copied there');
  });
}, 60_000);
