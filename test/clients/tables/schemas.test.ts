/** Typed columns, on one node. */
import avro from 'avsc';
import { afterAll, beforeAll, test } from 'vitest';
import { READING_FILTERS, registerReadings } from './readings.ts';
import { typedRecord, undecodableRecord } from './rows.ts';
import { Site } from './site.ts';

let site: Site;
beforeAll(async () => {
  site = await Site.start();
});
afterAll(() => site.close());

test.each(['AVRO', 'PROTOBUF', 'JSON'] as const)(
  '%s: the table follows a compatible change, and keeps the records that do not decode',
  async (format) => {
    const topic = format.toLowerCase();
    // a topic that has a schema would refuse these two
    await site.createTopic(topic, { table: { to: 'none' } });
    await site.produce(topic, ['\xff\xff\xff', '\0\0\0\x7f\x7f with an unknown schema id'].map(undecodableRecord));
    const first = await registerReadings(site, topic, format, 1);
    const settings = { valueSchema: `${topic}-value`, table: { to: 'directory', every: '1s' } };
    await site.api('PATCH', `topics/${topic}`, { settings });
    await site.produce(topic, [...[0, 1, 2, 3, 4, 5].map(first), { key: 'tombstone', value: null }]);
    await site.expectSameAsLog(topic, 9);

    const second = await registerReadings(site, topic, format, 2);
    await site.produce(topic, [second(6), first(7), second(8), second(9)]);
    await site.expectSameAsLog(topic, 13, [...READING_FILTERS, [['data.total', '>=', 2 ** 40]]]);
  },
);

test('rows from before the topic had a schema keep their bytes', async () => {
  await site.createTopic('late');
  await site.produce('late', [{ value: 'untyped' }]);
  await site.published('late', 1);
  const write = await registerReadings(site, 'late', 'AVRO', 2);
  await site.api('PATCH', 'topics/late', { settings: { valueSchema: 'late-value' } });
  await site.produce('late', [1, 5].map(write));
  await site.expectSameAsLog('late', 3, READING_FILTERS);
});

test("Avro's logical types arrive as dates, timestamps and decimals", async () => {
  const fields = [
    { name: 'due', type: { type: 'int', logicalType: 'date' } },
    { name: 'sent', type: { type: 'long', logicalType: 'timestamp-micros' } },
    { name: 'price', type: { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 } },
    { name: 'balance', type: { type: 'bytes', logicalType: 'decimal', precision: 38, scale: 2 } },
    { name: 'state', type: { type: 'enum', name: 'State', symbols: ['OPEN', 'PAID'] } },
  ];
  const schema = JSON.stringify({ type: 'record', name: 'Invoice', fields });
  await site.register('invoices', 'AVRO', schema);
  await site.createTopic('invoices', { valueSchema: 'invoices-value' });
  const type = avro.Type.forSchema(JSON.parse(schema));
  const invoice = (number: number, due: string, amount: string) => {
    const cents = Buffer.of(number);
    const bytes = type.toBuffer({ due: number, sent: 500 * number, price: cents, balance: cents, state: 'PAID' });
    return typedRecord(bytes, { due, sent: number / 2, price: amount, balance: amount, state: 'PAID' });
  };
  await site.produce('invoices', [invoice(-1, '1969-12-31', '-0.01'), invoice(31, '1970-02-01', '0.31')]);
  await site.expectSameAsLog('invoices', 2, [
    [['data.due', '<', '1970-01-01']],
    [['data.sent', '>=', new Date(0)]],
    [['data.price', '<', 0.05]],
    [['data.balance', '>=', 0.05]],
  ]);
});
