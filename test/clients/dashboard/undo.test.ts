import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { command } from '../../../server/test/support/node-fixture.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { POLL_OPTIONS, startPage } from './browser-page.ts';

const folder = await mkdtemp(join(tmpdir(), 'robust-dashboard-'));
const server = new ServerProcess({ data: join(folder, 'data'), sets: [`snapshots.dir=${join(folder, 'backup')}`] });
afterAll(async () => {
  await server.kill();
  await rm(folder, { recursive: true });
});
await server.ready();
const url = `http://127.0.0.1:${server.ports.admin}/`;
const { page, open, field, press, expectText, card, takeScreenshot } = await startPage(url);
const api = (path, init?) => fetch(`${url}api/v1/${path}`, init);
const body = JSON.stringify({ records: [{ value: 'pizza' }, { value: 'salad' }] });
await api('topics/orders/records', { method: 'POST', headers: { 'content-type': 'application/json' }, body });
await command(['snapshot', 'create', '--admin', url]);

test('a shorter retention asks first, and is not applied if the user declines', async () => {
  const questions = [];
  page.removeAllListeners('dialog').once('dialog', (dialog) => questions.push(dialog.message()) && dialog.dismiss());
  await open('topics/orders/settings');
  await field('Keep records for').fill('30ms');
  await press('Save');
  await expect.poll(() => questions.join(), POLL_OPTIONS).toMatch(/7d to 30ms.*deletes up to 2 records/s);
  expect((await (await api('topics/orders')).json()).settings.retention.ms).toBe(7 * 86_400_000);
});

test('a protected topic is marked, and offers no deletion until the protection is off', async () => {
  const save = async (value) => {
    await open('topics/orders/settings');
    await field('Protected from deletion').selectOption(value);
    await press('Save');
  };
  await save('true');
  await expectText(/This topic is protected/, card('Delete this topic'));
  await open('topics');
  await expectText(/orders \(protected\)/);
  await save('false');
  await expectText(/All messages of the topic are deleted/, card('Delete this topic'));
});

test('a deletion says what goes, and the list of deleted topics brings it back', async () => {
  await open('topics/orders/settings');
  await press('Delete orders');
  await expectText(/deletes up to 2 records.*A snapshot can bring them back/s, page.getByRole('dialog'));
  await takeScreenshot('delete-topic');
  await field('Type the name to confirm').fill('orders');
  await page.keyboard.press('Enter');
  await expect.poll(async () => (await api('topics/orders')).status, POLL_OPTIONS).toBe(404);
  await open('topics');
  await page.getByText('Recently deleted topics').click();
  await expectText(/orders.*up to 2/s, card('Recently deleted topics'));
  await takeScreenshot('deleted-topics');
  await press('Restore');
  await expectText('Restored up to 2 records as orders');
  await takeScreenshot('restored-topic');
  expect((await api('topics/orders')).status).toBe(200);
});

test('a deleted topic whose records are all erased has no button', async () => {
  const topics = [{ name: 'visits', at: new Date().toISOString(), isReplaced: false, records: 0, goneRecords: 3 }];
  await page.route(/deleted-topics(\?|$)/, (route) => route.fulfill({ json: { topics } }));
  await open('');
  await open('topics');
  await page.getByText('Recently deleted topics').click();
  await expectText(/visits.*3 erased or expired/s, card('Recently deleted topics'));
  expect(await card('Recently deleted topics').getByRole('button').count()).toBe(0);
});
