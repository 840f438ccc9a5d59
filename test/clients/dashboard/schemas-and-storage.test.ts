/** The Schemas view, decoded messages and the storage timeline, in a real browser. */
import { holdAnnotations } from '@robustmq/core/internal/settings';
import avsc from 'avsc';
import { afterAll, expect, test } from 'vitest';
import { DAY_MS, HOUR_MS, PASSWORD, startPlantedNode, THREE_TIERS } from '../../../server/test/support/planted-node.ts';
import { MARKUP, POLL_OPTIONS, startPage } from './browser-page.ts';

const node = await startPlantedNode();
const { page, open, field, press, expectText, card, takeScreenshot } = await startPage(node.url);
afterAll(() => node.stop());

const logIn = (user) => page.setExtraHTTPHeaders({ authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` });
const register = async (subject, body) =>
  (await node.api(`/subjects/${encodeURIComponent(subject)}/versions`, body)).id;
const framed = (id, body) => Buffer.concat([Buffer.from([0, 0, 0, 0, id]), Buffer.from(body)]).toString('base64');
await logIn('admin');

const PAYMENT = {
  type: 'record',
  name: 'Payment',
  fields: [
    { name: 'payer', type: 'string' },
    { name: 'amount', type: { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 } },
    { name: 'at', type: { type: 'long', logicalType: 'timestamp-millis' } },
  ],
};

test('without schemas or records, the views say how to get some', async () => {
  await open('schemas');
  await expectText(/No schemas yet.*schema add/);
  await node.api('topics', { name: 'payments' });
  await open('topics/payments');
  await expectText(/This topic holds no records/, card('Storage'));
});

test('keys and values are shown decoded, and a value that does not decode shows its bytes and the reason', async () => {
  const key = await register('payments-key', { schema: '"long"' });
  const value = await register('payments-value', { schema: JSON.stringify(PAYMENT) });
  const payment = (payer) =>
    avsc.Type.forSchema(PAYMENT).toBuffer({ payer, amount: Buffer.from([7, 207]), at: 1.7e12 });
  const keyBase64 = framed(key, [0xfe, ...Array(8).fill(0xff), 1]);
  const records = [framed(value, [100]), framed(value, payment('Ada')), framed(value, payment(MARKUP))];
  await node.api('topics/payments/records', { records: records.map((valueBase64) => ({ keyBase64, valueBase64 })) });
  await open('topics/payments/messages');
  await expectText('{"payer":"Ada","amount":19.99,"at":"2023-11-14T22:13:20Z"}');
  await expectText(
    /9223372036854775807\s+00 00 00 00 02 64\s+Not decoded: it does not fit version 1 of payments-value/,
  );
  await card('Messages').locator('summary').first().click();
  await expectText(`"payer": "${MARKUP}"`);
  await expectText(/Key: Avro, version 1 of payments-key\s+9223372036854775807/);
  await takeScreenshot('decoded');
  await page.getByRole('link', { name: 'Avro, version 1 of payments-value' }).click();
  await expectText('"logicalType": "decimal"', card('Version 1'));
});

test('a delayed message is decoded by the schema id in its header', async () => {
  const headers = [{ key: '__value_schema_id', valueBase64: framed(1, []) }];
  await node.api('topics/payments/later', { delay: '1d', records: [{ valueBase64: 'VA==', headers }] });
  await open('delayed');
  await page.locator('main summary').first().click();
  await expectText(/Avro, version 1 of payments-key\s+42/);
});

test('subjects are searched and paged, and a subject shows its versions, references and topics', async () => {
  const schemaType = 'PROTOBUF';
  await register(MARKUP, {
    schemaType,
    schema: `syntax = "proto3";\n// ${MARKUP}\nmessage Money { int64 cents = 1; }`,
  });
  const references = [{ name: 'money.proto', subject: MARKUP, version: 1 }];
  for (const more of ['', '  string note = 2;\n']) {
    const schema = `syntax = "proto3";\nimport "money.proto";\n\nmessage Bill {\n  Money total = 1;\n${more}}`;
    await register('bills', { schemaType, schema, references });
  }
  await node.api('topics', { name: 'invoices', settings: { valueSchema: 'bills' } });
  for (let at = 10; at < 60; at++) await register(`sensor-${at}-value`, { schema: '"long"' });
  await open('schemas');
  await expectText(/bills\s+Protobuf\s+2\s+5\s+BACKWARD\s+invoices/);
  await takeScreenshot('subjects');
  await press('Next');
  await expectText(/sensor-59-value.*51 to 54 of 54/s);
  await field('Search subjects').fill('BILL');
  await expect.poll(() => page.locator('tbody tr').count(), POLL_OPTIONS).toBe(1);
  await page.getByRole('link', { name: 'bills' }).press('Enter');
  await expectText(/string note = 2/, card('Version 2'));
  await expectText(/invoices\s+values are checked/, card('Topics'));
  await takeScreenshot('subject');
  await page.getByRole('link', { name: 'Version 1' }).click();
  await card('Version 1').getByRole('link', { name: MARKUP }).click();
  await expectText(`// ${MARKUP}`);
  await expectText(/Referenced by bills/);
});

test('a topic in three tiers shows where its records are, what they cost and what happens next', async () => {
  // a year of a growing shop, with a daily and a weekly rhythm
  const rateAt = (ageMs) =>
    (1.3 - ageMs / (420 * DAY_MS)) *
    (1 + 0.4 * Math.sin((2 * Math.PI * ageMs) / DAY_MS)) *
    (1 + 0.2 * Math.sin((2 * Math.PI * ageMs) / (7 * DAY_MS)));
  const segments = [];
  for (let ageMs = 40_000; ageMs < 364.6 * DAY_MS;) {
    const spanMs = Math.min(12 * HOUR_MS, 0.05 * ageMs + 300_000);
    const bytes = Math.round(spanMs * 250 * rateAt(ageMs));
    const isLate = ageMs > DAY_MS && ageMs < 1.1 * DAY_MS;
    segments.unshift({ ageMs, bytes, offsets: Math.round(bytes / 900), ...(isLate && { instance: 'local' }) });
    ageMs += spanMs;
  }
  await node.plant('orders', { ...THREE_TIERS, shards: 6 }, () => segments);
  await open('topics/orders');
  await expectText(/local\s+engine.*GiB waiting to move to warm.*Next move to warm in/s, card('Storage'));
  await expectText(/warm\s+after 1 d.*Next move to cold in.*cold\s+after 30 d.*Next deletion in/s, card('Storage'));
  await expectText(/\$[\d,.]+ if all were on local/);
  await page.getByRole('img', { name: /TiB on cold, 30 d to 365 d old/ }).waitFor();
  await expectText(/Records\/s\s+0/);
  await page.setViewportSize({ width: 1280, height: 820 });
  await takeScreenshot('storage');
  await press('Shard 5');
  await card('Segments of shard 5').getByRole('button', { name: 'Next' }).click();
  await expectText(/11 to 20 of/, card('Segments of shard 5'));
});

test('a segment that is past its retention shows what it is waiting for', async () => {
  await node.plant('held', {}, () => [{ ageMs: DAY_MS, bytes: 1000, offsets: 1 }]);
  const annotations = holdAnnotations({ id: 'q', name: `queue ${MARKUP}` });
  await node.storage.alterTopic('held', { retention: { ms: HOUR_MS }, annotations });
  await open('topics/held');
  await expectText(/past retention, but still needed: see "Waiting for" in the segment list/, card('Storage'));
  await card('Segments of shard 0')
    .getByRole('cell', { name: `queue ${MARKUP}` })
    .waitFor();
});

test('a topic with archive.within shows what a restore would miss', async () => {
  const settings = { archive: { to: 'warm', within: '1m' } };
  await node.plant('ledger', settings, () => [{ ageMs: 2 * HOUR_MS, bytes: 100, offsets: 1 }]);
  await open('topics/ledger');
  await expectText(/A restore from warm would miss the last 2 h/, card('Storage'));
});

test('the topic form sets archive.within, keeps it when another setting changes, and turns it off', async () => {
  await node.api('topics', { name: 'receipts', settings: { archive: { to: 'warm' } } });
  const archive = async () => (await node.api('topics/receipts')).settings.archive;
  const save = async (label, text) => {
    await field(label).fill(text);
    await press('Save');
    await expectText(/Saved/);
    await page.reload();
  };
  await open('topics/receipts/settings');
  await save('Restorable within', '1m');
  expect(await field('Restorable within').inputValue()).toBe('1m');
  await save('Keep a local copy for', '1h');
  expect(await archive()).toMatchObject({ to: 'warm', within: 60_000, keepLocal: HOUR_MS });
  await save('Restorable within', '');
  expect(await archive()).not.toHaveProperty('within');
});

test('a user sees neither the subjects, the decoded values nor the move that they lack the permission for', async () => {
  await node.addUser('ann', 'describe cluster', 'read topic invoices');
  await node.api('topics/invoices/records', { records: [{ valueBase64: 'CgIIBQ==' }] });
  await logIn('ann');
  await open('schemas');
  await expectText(/No schemas yet/);
  await open('topics/invoices/messages');
  await expectText(/0a 02 08 05\s+Not decoded: you may not describe any subject/);
  await open('topics/invoices');
  await expectText(/No segments are waiting/, card('Moves'));
  await logIn('admin');
  await open('topics/invoices/messages');
  await expectText('{"total":{"cents":5},"note":""}');
});

test('the views fit a phone, in the dark theme', async () => {
  await page.emulateMedia({ colorScheme: 'dark' });
  await page.setViewportSize({ width: 390, height: 1100 });
  const views = {
    schemas: /bills/,
    'schemas/bills': /money/,
    'topics/payments/messages': /Ada/,
    'topics/orders': /Next move/,
  };
  for (const [path, text] of Object.entries(views)) {
    await open(path);
    await expectText(text);
    expect(await page.evaluate(() => document.documentElement.scrollWidth), path).toBe(390);
    await takeScreenshot(`phone-${path.replaceAll('/', '-')}`);
  }
});
