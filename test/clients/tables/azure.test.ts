/** Azurite is a flat account without a Data Lake endpoint, so a reader that needs one fails here. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Azurite, accountSettings, startAzurite } from '../../support/servers/azurite.ts';
import type { Row } from './rows.ts';
import { Site } from './site.ts';

const ENGINES = { emulator: 'azure', account: join(import.meta.dirname, 'azurite-engine.ts') };

let azurite: Azurite;
let site: Site;
beforeAll(async () => {
  azurite = await startAzurite();
  const settings = { ...accountSettings(azurite), createContainer: true };
  const sets = Object.entries(ENGINES).map(
    ([name, use]) => `engines.${name}=${JSON.stringify({ ...settings, use, container: name })}`,
  );
  site = await Site.start({ sets });
});
afterAll(async () => {
  await site?.close();
  await azurite.stop();
});

test.each([
  ['emulator', 'abfs://emulator/tables/emulator'],
  ['account', 'abfss://account@robusttest.dfs.localhost/tables/account'],
])("PyIceberg reads an %s's table at %s through the Blob endpoint", async (name, location) => {
  await site.createTopic(name, { table: { to: name, every: '1s' } });
  await site.produce(name, [{ value: 'a' }, { value: 'b' }]);
  await site.untilTable(name, ({ rows }) => rows === 2);
  const { endpoint, account, accountKey } = accountSettings(azurite);
  const azure = `BlobEndpoint=${endpoint};AccountName=${account};AccountKey=${accountKey}`;
  const table = { ...(await site.addressOf(name)), azure };
  expect(table.location).toBe(location);
  await expect.poll(() => site.python.call('read_pyiceberg', 'is_hint_current', { table })).toBe(true);
  for (const way of ['catalog', 'folder']) {
    const [rows] = await site.python.call<Row[][]>('read_pyiceberg', 'scan', { table, way, filters: ['true'] });
    expect(rows.map(({ value }) => value).sort(), way).toEqual(['a', 'b']);
  }
});
