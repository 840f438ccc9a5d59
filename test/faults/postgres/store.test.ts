import { execFileSync } from 'node:child_process';
import { chownSync, statSync } from 'node:fs';
import { settingsOf } from '@robustmq/conformance';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import engine from '../../../examples/robust-engine-postgres/src/index.ts';
import { openStore } from '../../../examples/robust-engine-postgres/src/store.ts';
import { startPostgres } from '../../support/servers/postgres.ts';

const server = await startPostgres();
afterAll(() => server.stop());

const key = Buffer.from('key');
const put = (value: string, at = key) => ({ type: 'put', key: at, value: Buffer.from(value) }) as const;
const holds = (value?: string) => ({ key, value: value === undefined ? undefined : Buffer.from(value) });
const EVERYTHING = { gte: Buffer.of(), lt: Buffer.of(255), limit: 100 };

async function open(table: string, login = {}) {
  const store = await openStore({ ...server.login, ssl: false, ...login, table, requestTimeoutMs: 60_000 });
  onTestFinished(async () => void (await store.close()));
  return store;
}

async function reload(setting: string, value: string): Promise<void> {
  await server.query(`ALTER SYSTEM SET ${setting} = ${value}`);
  await server.query('SELECT pg_reload_conf()');
  await expect.poll(() => server.query(`SHOW ${setting}`)).toEqual([{ [setting]: value }]);
}

test.each([
  ...['fsync', 'synchronous_commit', 'full_page_writes'].map((setting) => ({
    risk: `${setting} is off`,
    begin: () => reload(setting, 'off'),
    end: () => reload(setting, 'on'),
  })),
  {
    risk: 'the table is unlogged',
    begin: () => server.query('ALTER TABLE "the table is unlogged" SET UNLOGGED'),
    end: () => server.query('ALTER TABLE "the table is unlogged" SET LOGGED'),
  },
])('refuses to open and to write while $risk', async ({ risk, begin, end }) => {
  const store = await open(risk);
  await store.batch([put('old')]);
  await begin();
  const message = `commits are not durable while ${risk}`;
  const other = Buffer.from('other');
  await expect(open(risk)).rejects.toThrow(message);
  await expect(store.batch([{ type: 'del', key }, put('new', other)])).rejects.toThrow(message);
  await expect(store.batch([put('new')], holds('old'))).rejects.toThrow(message);
  await expect(store.batch([put('new', other)], { key: other, value: undefined })).rejects.toThrow(message);
  expect(await store.range(EVERYTHING)).toEqual([[key, Buffer.from('old')]]);
  await end();
  expect(await store.batch([put('new')], holds('old'))).toBe(true);
});

test('refuses a role whose commits are asynchronous', async () => {
  await server.query("CREATE ROLE hasty SUPERUSER LOGIN PASSWORD 'hasty'");
  await server.query('ALTER ROLE hasty SET synchronous_commit = false');
  const login = { user: 'hasty', password: 'hasty', database: 'postgres' };
  await expect(open('hasty', login)).rejects.toThrow('synchronous_commit is off');
});

test('an existing table needs no right to create or alter tables', async () => {
  await open('granted');
  await server.query("CREATE ROLE plain LOGIN PASSWORD 'plain'");
  await server.query('GRANT SELECT, INSERT, UPDATE, DELETE ON granted TO plain');
  const store = await open('granted', { user: 'plain', password: 'plain', database: 'postgres' });
  expect(await store.batch([put('one')], holds())).toBe(true);
});

test('TLS trusts a private authority only if it is given', async () => {
  const dir = String((await server.query('SHOW data_directory'))[0]?.data_directory);
  const request = 'req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.crt -subj /CN=localhost';
  execFileSync('openssl', request.split(' '), { cwd: dir, stdio: 'ignore' });
  chownSync(`${dir}/server.key`, statSync(dir).uid, statSync(dir).gid);
  await reload('ssl', 'on');
  await expect(open('tls', { host: 'localhost', ssl: true })).rejects.toThrow('self-signed');
  const store = await open('tls', { host: 'localhost', authorities: `${dir}/server.crt` });
  expect(await store.batch([put('one')])).toBe(true);
  expect(await server.query('SELECT ssl FROM pg_stat_ssl')).toContainEqual({ ssl: true });
});

const NAMES = ['a"; SELECT 1; --', "it's \\ $1", 'My.Table', '123', 'select', 'excluded', 'guard', 'durable', 'part'];
test.each(NAMES)('the table name %s is only a name', async (table) => {
  const store = await open(table);
  await store.batch([put('one')], holds());
  await store.batch([put('two')], holds('one'));
  expect(await store.get(key)).toEqual(Buffer.from('two'));
  await store.batch([{ type: 'del', key }, put('three', Buffer.of(3))]);
  await store.clear?.({ gte: Buffer.of(), lt: key });
  expect(await store.range(EVERYTHING)).toEqual([]);
  expect(await server.query('SELECT tablename FROM pg_tables')).toContainEqual({ tablename: table });
});

test('a table name that PostgreSQL would truncate is refused', () => {
  expect(settingsOf(engine, { ...server.login, table: 'x'.repeat(63) })).toMatchObject({ table: 'x'.repeat(63) });
  for (const table of ['x'.repeat(64), 'é'.repeat(32), 'a\0b', ''])
    expect(() => settingsOf(engine, { ...server.login, table })).toThrow('table');
});

test('clear deletes a range of several parts, and nothing around it', async () => {
  const store = await open('cleared');
  const keys = Array.from({ length: 1000 }, (_, i) => Buffer.of(i >> 8, i & 255));
  await store.batch(keys.map((each) => put('value', each)));
  await store.clear?.({ gte: keys[1], lt: keys[999] });
  expect((await store.range(EVERYTHING)).map(([each]) => each)).toEqual([keys[0], keys[999]]);
});

test('stores that open together share one table, and one of their competing batches is applied', async () => {
  const stores = await Promise.all(Array.from({ length: 6 }, () => open('together')));
  let value: string | undefined;
  for (let round = 1; round <= 10; round++) {
    const applied = await Promise.all(
      stores.map((store, i) => store.batch([put(`${round}/${i}`), put('', Buffer.of(round, i))], holds(value))),
    );
    expect(applied.filter(Boolean)).toHaveLength(1);
    expect(await stores[0].range(EVERYTHING)).toHaveLength(round + 1);
    value = `${round}/${applied.indexOf(true)}`;
  }
});
