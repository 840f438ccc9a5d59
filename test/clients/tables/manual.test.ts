/** Runs the examples of the manual, and the query that `table describe` prints. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { codeBlocksOf, inlineCodeOf } from '../../support/manual-section.ts';
import { type S3Server, startMinio } from '../../support/servers/s3-server.ts';
import { Site } from './site.ts';

let minio: S3Server;
let site: Site;
beforeAll(async () => {
  minio = await startMinio();
  await minio.createBucket('lake');
  site = await Site.start({ s3: minio });
});
afterAll(async () => {
  await site?.close();
  await minio.stop();
});

test("the guide's five lines publish with mosquitto_pub and query with DuckDB", async () => {
  const [{ text }] = codeBlocksOf('guide/2-connect.md', 'Query with SQL');
  const lines = [...text.trim().split('\n'), inlineCodeOf('guide/2-connect.md', 'duckdb')];
  expect(lines).toHaveLength(5);
  await site.run('sh', '-ec', lines.slice(0, 4).join('\n'));
  // the example's sleep can be too short on a busy machine
  await site.published('celsius', 2);
  expect(await site.run('sh', '-c', lines[4])).toContain('22.25');
});

test("the manual's examples create a table, and query it by folder and by catalog", async () => {
  await site.run('sh', '-ec', codeBlocksOf('reference/features/tables.md', '# Tables')[0].text);
  await site.published('orders', 1);
  for (const heading of ['Query by folder', 'Query by catalog'])
    for (const [language, program] of Object.entries({ sql: 'duckdb', python: 'python' })) {
      const [{ text }] = codeBlocksOf('reference/features/tables.md', heading).filter(
        (block) => block.language === language,
      );
      const output = await site.run(program, '-c', text.replaceAll('http://127.0.0.1:9644', site.adminUrl));
      // Arrow prints bytes in hexadecimal
      expect(output, text).toMatch(/hello|68656C6C6F/);
    }
});

test("the manual's queries of device data skip the payloads that are not JSON", async () => {
  const [untyped, setUp, typed] = codeBlocksOf('reference/features/tables.md', 'Mixed payloads').map(
    ({ text }) => text,
  );
  await site.createTopic('sensors');
  await site.produce(
    'sensors',
    ['{"celsius":21.5}', 'online', '\xff\xfe', '', '7', null].map((value) => ({ value })),
  );
  await site.published('sensors', 6);
  expect(await site.run('duckdb', '-c', untyped)).toContain('21.5');
  await site.run('sh', '-ec', setUp);
  await site.published('devices', 2);
  expect(await site.run('duckdb', '-c', typed)).toContain('21.5');

  const record = { value: '{"celsius":1,"room":"hall"}' };
  await site.produce('devices', [record]);
  await site.published('devices', 3);
  const [write, add] = setUp.replace('"properties":{', '$&"room":{"type":"string"},').split('\n');
  await site.run('sh', '-ec', `${write}\n${add}`);
  await site.produce('devices', [record]);
  await site.published('devices', 4);
  const counts = typed.replace('avg(data.celsius)', 'count(data.celsius), count(data.room)');
  expect(await site.run('duckdb', '-csv', '-c', counts)).toMatch(/^3,1$/m);
});

test.each(['directory', 'lake'])('the query from `table describe` reads a table in the store %s', async (to) => {
  const topic = `in-${to}`;
  await site.createTopic(topic, { table: { to, every: '1s' } });
  await site.produce(topic, [{ value: 'pasted' }]);
  await site.published(topic, 1);
  const statements = (await site.run('robust-server', 'table', 'describe', topic)).match(/^.*;$/gm) ?? [];
  expect(await site.run('duckdb', '-csv', '-c', statements.join('\n'))).toContain('pasted');
});
