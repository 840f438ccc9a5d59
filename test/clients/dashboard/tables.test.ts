import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { afterAll, expect, test } from 'vitest';
import { tablesAt } from '../../../server/test/support/table-fixture.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { POLL_OPTIONS, startPage } from './browser-page.ts';

const folder = await mkdtemp(join(tmpdir(), 'robust-dashboard-'));
// the directory's name appears in queries and errors, where it must stay text
const server = new ServerProcess({ data: join(folder, 'data'), sets: [`tables.dir=${join(folder, '<img>')}`] });
await server.ready();
const url = `http://127.0.0.1:${server.ports.admin}`;
const { run, list, createTable, breakTable } = tablesAt(url);
const { page, open, field, press, confirm, card, expectText, takeScreenshot } = await startPage(`${url}/`);
const topicsWithTables = async () => (await list()).map(({ topic }) => topic);
afterAll(async () => {
  await server.kill();
  await rm(folder, { recursive: true });
});

test('a table is enabled and its query is copied with the keyboard', async () => {
  await open('tables');
  await expectText(/No tables yet.*choose Table/);
  await run('pub orders hello');
  await open('topics/orders/settings');
  expect(await field('Table store').inputValue()).toBe('');
  await open('topics/orders/table');
  await field('Store').focus();
  expect(await field('Store').locator('option').allInnerTexts()).toEqual(['directory']);
  await takeScreenshot('table-empty');
  await page.keyboard.press('Tab');
  await page.keyboard.press('Enter');
  await expectText(/active.*Rows\s+1\s+Lag\s+0/is);
  await expectText(/offset\s+long/, card('Columns'));
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  const { query } = JSON.parse(await run('table describe orders --json'));
  await page.getByRole('button', { name: 'Copy' }).press('Enter');
  await expectText('Copied.');
  expect(await page.evaluate(() => navigator.clipboard.readText())).toBe(query);
  await takeScreenshot('table');

  await page.evaluate(() => Object.defineProperty(navigator, 'clipboard', { value: undefined }));
  await press('Copy');
  await expectText('Selected.');
  expect(await page.evaluate(() => `${getSelection()}`)).toBe(query);
  await open('topics/orders');
  await expectText('Records are kept until they are in the table');
});

test('the settings form stops a table, and the tab then lists it as kept', async () => {
  await createTable('clicks');
  await open('topics/clicks/settings');
  expect(await field('Commit every').inputValue()).toBe('1s');
  await field('Table store').selectOption('none');
  await press('Save');
  await expectText('Saved.');
  await open('topics/clicks/table');
  await expectText(/clicks@\w+\s+kept/, card('Earlier tables'));
});

test('deleting a topic keeps its table unless the box is checked, and a kept table can be dropped', async () => {
  const [{ id }] = await Promise.all(['invoices', 'drafts'].map(createTable));
  await open('topics/invoices/settings');
  await expectText('Its table is kept, and catches up first unless it is stopped or failing');
  await confirm('Delete', 'invoices');
  await page.waitForURL(/topics$/);
  await open('topics/drafts/settings');
  await field('Also drop its table').check();
  await takeScreenshot('table-delete');
  await confirm('Delete', 'drafts');
  await expect.poll(topicsWithTables, POLL_OPTIONS).not.toContain('drafts');

  const kept = `invoices@${id.slice(-12)}`;
  await open('tables');
  await expectText(kept);
  await takeScreenshot('tables');
  await field('Search tables').fill('voi');
  await expect.poll(() => page.locator('tbody a').allInnerTexts(), POLL_OPTIONS).toEqual([kept]);
  await page.getByRole('link', { name: kept }).click();
  await page.reload();
  await expectText(/gets no more rows.*iceberg_scan/s);
  await confirm('Drop', kept);
  await expect.poll(topicsWithTables, POLL_OPTIONS).not.toContain('invoices');
});

test('offsets that are not rows are listed by reason, with a warning', async () => {
  await run('topic create outdated --table-every 1s --table-retention 7d');
  const kafka = new Kafka({ brokers: [`127.0.0.1:${server.ports.kafka}`], logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  await producer.send({ topic: 'outdated', messages: [{ value: 'old', timestamp: '1700000000000' }] });
  await producer.disconnect();
  await expect.poll(() => run('table describe outdated'), POLL_OPTIONS).toContain('tooOld');
  await open('tables/outdated');
  await expectText(/older than table.retention when they were copied\s+1/, card('Offsets that are not rows'));
  await expectText("producers' clocks");
});

test("a topic's size and cost include its table", async () => {
  await createTable('priced');
  await open('topics/priced');
  await expectText(/in tables.*No price for directory/s);
  await open('topics');
  await expectText(/directory [\d.]+ \w+ \(table\)/);

  // a directory has no price, so the responses get that of a bucket
  const priced = { tables: [{ instance: 'lake', bytes: 1e12, perMonth: 23 }], perMonth: 23 };
  await page.route(/\/(usage|cost)(\?|$)/, async (route) => {
    const json = await (await route.fetch()).json();
    for (const topic of json.topics ?? [json]) Object.assign(topic, priced);
    await route.fulfill({ json });
  });
  for (const path of ['topics/priced', 'topics']) {
    await open(path);
    await expectText('$23.00');
  }
  await page.unrouteAll({ behavior: 'wait' });
});

test('a failing table shows its error, and the pages fit a phone', async () => {
  await breakTable(await createTable('sensors'));
  await page.setViewportSize({ width: 390, height: 844 });
  await page.emulateMedia({ colorScheme: 'dark' });
  for (const path of ['tables', 'topics/sensors/table']) {
    await open(path);
    await expectText('failing');
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390);
  }
  await expectText(/cannot be updated: .*<img>/);
  await takeScreenshot('table-phone');
});
