import assert from 'node:assert/strict';
import type { TableDescription } from '@robustmq/tables';
import { PythonClients } from '../../clients/tables/python-clients.ts';
import { until } from '../../support/wait.ts';
import { kafkaOf } from './clients.ts';
import { LOGIN, type Site } from './site.ts';

const topic = 'orders';
const OLD_ROW = 'only in the table';

/** Adds a row whose record is then deleted, so that a table that is rebuilt from the log would lack it. */
export async function leaveOldRow(site: Site): Promise<void> {
  const [producer, admin] = [kafkaOf(site).producer(), kafkaOf(site).admin()];
  await Promise.all([producer.connect(), admin.connect()]);
  await producer.send({ topic, messages: [{ partition: 0, value: OLD_ROW }] });
  await untilCurrent(site);
  await admin.fetchTopicOffsets(topic); // kafkajs deletes only from topics whose metadata it has
  await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '1' }] });
  await Promise.all([producer.disconnect(), admin.disconnect()]);
}

/** The table may also have rows whose records a disaster has lost. */
export async function checkTable(site: Site): Promise<string> {
  const log = await site.read(topic);
  await untilCurrent(site);
  const catalog = `http://127.0.0.1:${site.nodes.portsOf(2).admin}/iceberg`;
  const scan = { table: { topic, catalog, s3: site.s3, login: LOGIN }, way: 'catalog', filters: ['true'] };
  const python = new PythonClients();
  const [rows = []] = await python
    .call<{ value: string }[][]>('read_pyiceberg', 'scan', scan)
    .finally(() => python.close());
  const values = new Set(rows.map(({ value }) => value));
  assert.equal(values.size, rows.length, 'the table has duplicates');
  assert.deepEqual(
    [OLD_ROW, ...log].filter((value) => !values.has(value)),
    [],
  );
  assert.equal((await site.api<TableDescription>('GET', `tables/${topic}`)).missed, 0);
  return `${rows.length} rows for ${log.length} records`;
}

function untilCurrent(site: Site): Promise<void> {
  return until('the table', async () => {
    const table = await site.api<TableDescription>('GET', `tables/${topic}`);
    return (table.lag === 0 && table.rows > 0) || JSON.stringify({ ...table, columns: undefined });
  });
}
