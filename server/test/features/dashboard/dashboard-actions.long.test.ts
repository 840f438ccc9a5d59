/** The routes behind the dashboard's actions, without a browser. */
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { commitOffsets } from '../../../../test/support/commit-offsets.ts';
import { startMessageNode } from '../../../../test/support/message-node.ts';

const node = await startMessageNode();
const { api } = node;
const POLL_OPTIONS = { timeout: 30_000 };
afterAll(() => node.stop());

const post = (path, body) =>
  fetch(new URL(`/api/v1/${path}`, node.url), {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
const pendingIds = async (topic) => (await api('GET', `dead-letters/${topic}`)).letters.map(({ id }) => id);

test('a retry that fails for one dead letter is audited for the others', async () => {
  for (const topic of ['kept', 'gone']) await node.deadLetter(topic, [{ value: topic }]);
  const { value, headers } = (await api('GET', 'dead-letters/gone.failed/0:0')).record;
  await api('POST', 'topics/kept.failed/records', { records: [{ value, headers }] });
  await api('DELETE', 'topics/gone');
  const ids = await pendingIds('kept.failed');
  expect((await post('dead-letters/kept.failed/retry', { ids })).status).toBe(404);
  expect(await pendingIds('kept.failed')).toEqual([ids[1]]);
  await expect.poll(node.audit, POLL_OPTIONS).toContain('partly applied (1 of 2)');
});

test('a listing that skips dropped dead letters misses no pending or new one', async () => {
  await node.deadLetter('many', [{ value: 'x' }]);
  const { value, headers } = (await api('GET', 'dead-letters/many.failed/0:0')).record;
  const add = () => api('POST', 'topics/many.failed/records', { records: Array(3).fill({ value, headers }) });
  const drop = (ids) => api('POST', 'dead-letters/many.failed/drop', { ids });
  await add();
  const ids = await pendingIds('many.failed');
  await drop([ids[0], ids[2]]);
  await api('GET', `dead-letters/many.failed?from=${ids[3]}`);
  for (const _ of [1, 2]) expect(await pendingIds('many.failed')).toEqual([ids[1], ids[3]]);
  await drop(ids);
  expect(await pendingIds('many.failed')).toEqual([]);
  await add();
  expect(await pendingIds('many.failed')).toHaveLength(3);
});

test('a reset applies the positions of its preview', async () => {
  await api('POST', 'topics/orders/records', { records: Array(10).fill({ value: 'x' }) });
  await commitOffsets(node.ports.kafka, 'orders', { invoices: 4 });
  const reset = (shard) =>
    post('groups/invoices/reset', { topic: 'orders', to: 'latest', positions: [{ shard, offset: 6 }] });
  expect((await reset(0)).status).toBe(200);
  expect((await reset(99)).ok).toBe(false);
  expect((await api('GET', 'groups/invoices')).positions).toMatchObject([{ offset: 6 }]);
});

test('a client is disconnected by the id in the body', async () => {
  const client = await node.mqtt({ clientId: '..' });
  onTestFinished(() => client.endAsync(true));
  expect((await post('clients/disconnect', {})).status).toBe(400);
  expect(await api('POST', 'clients/disconnect', { clientId: '..' })).toEqual({ disconnected: 1 });
});
