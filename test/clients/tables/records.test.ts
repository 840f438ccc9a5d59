/** Tables without a schema, on one node and in its data directory. */
import amqp from 'amqplib';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { RemotingWire } from '../../support/remoting-wire.ts';
import { CODECS, midnight, type NewRecord, sqlOf } from './rows.ts';
import { READERS, Site } from './site.ts';

const EVERY_BYTE = String.fromCharCode(...Array(256).keys());
const AWKWARD: readonly NewRecord[] = [
  { key: null, value: null },
  { key: '', value: '' },
  { key: EVERY_BYTE, value: EVERY_BYTE.repeat(100) },
  { key: 'k', value: 'v', headers: ['1', null, '', EVERY_BYTE, '1'].map((value) => ({ key: 'größe', value })) },
];

let site: Site;
beforeAll(async () => {
  site = await Site.start();
});
afterAll(() => site.close());

test('a topic without records is an empty table', async () => {
  await site.createTopic('empty');
  await site.expectSameAsLog('empty', 0);
});

test('messages of all four protocols become rows of one table', async () => {
  const topic = 'all-protocols';
  await site.createTopic(topic, { shards: 1 });
  await site.produce(topic, [{ value: 'kafka' }]);
  await site.run('mosquitto_pub', '-t', topic, '-m', 'mqtt', '-q', '2');
  const connection = await amqp.connect(`amqp://127.0.0.1:${site.nodes.port('amqp')}`);
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue(topic);
  channel.sendToQueue(topic, Buffer.from('amqp'), { headers: { attempt: 1 } });
  await channel.waitForConfirms();
  await connection.close();
  const wire = new RemotingWire(site.nodes.port('remoting'));
  await wire.send(topic, 'rocketmq').finally(() => wire.close());

  const rows = await site.expectSameAsLog(topic, 4);
  expect(rows.map(({ value }) => value)).toEqual(['kafka', 'mqtt', 'amqp', 'rocketmq']);
});

test('nulls, empty values, binary data and repeated headers are kept with every codec', async () => {
  await site.createTopic('codecs.v1');
  for (const codec of CODECS) await site.produce('codecs.v1', AWKWARD, { codec });
  const rows = await site.expectSameAsLog('codecs.v1', CODECS.length * AWKWARD.length);
  expect(rows).toMatchObject(CODECS.flatMap(() => AWKWARD));
});

test('records around midnight go to the right day, and a query for one day reads only its files', async () => {
  await site.createTopic('days', { shards: 3 });
  const records = [1, 3, 2].flatMap((days) =>
    [0, 1, 2].map((shard) => ({ shard, timestamp: midnight(days) + shard - 1, value: `${days}` })),
  );
  await site.produce('days', records);
  const start = new Date(midnight(1));
  await site.expectSameAsLog('days', 9, [
    [['timestamp', '>=', start]],
    [['timestamp', '<', start]],
    [['timestamp', '=', new Date(midnight(2) - 1)]],
    [['shard', '=', 2]],
    [['offset', '>=', 2]],
  ]);
  const request = { table: await site.addressOf('days'), condition: sqlOf([['timestamp', '>=', start]]) };
  const files = await site.python.call<string[]>('read_pyiceberg', 'planned_files', request);
  expect(new Set(files.map((path) => path.split('/').at(-2)))).toEqual(new Set([start.toISOString().slice(0, 10)]));
});

test.each([
  ['commit', 3],
  ['abort', 2],
])('an open transaction holds back only its shard, until its %s', async (outcome, count) => {
  const topic = `open-${outcome}`;
  await site.createTopic(topic, { shards: 2 });
  await site.produce(topic, [{ value: 'in the transaction' }], { transaction: 'open' });
  await site.produce(topic, [{ value: 'behind it' }, { shard: 1, value: 'beside it' }]);
  await site.expectSameAsLog(topic, 1);
  await site.python.call('kafka_client', 'end_transaction', { brokers: site.brokers, outcome });
  await site.expectSameAsLog(topic, count);
});

test('after kill -9, the table catches up although no client touches the topic', async () => {
  await site.createTopic('killed', { shards: 2, table: { to: 'none' } });
  await site.produce('killed', AWKWARD);
  // the first commit comes at once, and the second would come in an hour
  await site.api('PATCH', 'topics/killed', { settings: { table: { to: 'directory', every: '1h' } } });
  await site.published('killed', 4);
  await site.produce('killed', [...AWKWARD, { shard: 1, value: 'last' }]);
  expect(await site.describe('killed')).toMatchObject({ rows: 4, lag: 5 });
  await site.nodes.node(1).kill();
  await site.nodes.start(1);
  // asking for the lag would open the shards
  const rowsInCatalog = async () =>
    JSON.stringify(await site.api('GET', '/iceberg/v1/namespaces/topics/tables/killed'));
  await expect.poll(rowsInCatalog, { interval: 100 }).toContain('"total-records":"9"');
  await site.expectSameAsLog('killed', 9);
});

test('a catalog that requires a login serves readers with the right password, and no others', async () => {
  await site.createTopic('private');
  await site.produce('private', [{ value: 'secret' }]);
  const table = await site.published('private', 1);
  const login = { username: 'admin', password: 'a password of this test' };
  await site.nodes.stop(1);
  await site.nodes.start(1, [], ['access.anonymous=refused', `access.adminPassword=${login.password}`]);
  for (const [reader, way] of READERS.filter(([, way]) => way === 'catalog')) {
    const scan = (login?: object) =>
      site.python.call(`read_${reader}`, 'scan', { table: { ...table, login }, way, filters: ['true'] });
    expect(await scan(login)).toMatchObject([[{ value: 'secret' }]]);
    await expect(scan()).rejects.toThrow(/(Un|Not)authorized/i);
    await expect(scan({ ...login, password: 'wrong' })).rejects.toThrow(/(Un|Not)authorized/i);
  }
});
