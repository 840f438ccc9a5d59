/** A node with an `azure` instance on Azurite. The engine's own tests are in engines/azure/. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterAll, expect, test } from 'vitest';
import { sasFor } from '../../../engines/azure/test/support/sas.ts';
import { append, numberedValues, recordsOf, Site, shardOf } from '../../../server/test/features/snapshots/site.ts';
import { POLL, tablesOf, tableWith } from '../../../server/test/features/tables/tables.ts';
import { errorOf, run, withNodes } from '../../../server/test/support/engine-nodes.ts';
import { command, urlOf } from '../../../server/test/support/node-fixture.ts';
import { ACCOUNT, ACCOUNT_KEY, accountSettings, startAzurite } from '../../support/servers/azurite.ts';

const azurite = await startAzurite();
afterAll(() => azurite.stop());

const FAST_ARCHIVING = ['storage.maintenanceIntervalMs=20', 'storage.manifestIntervalMs=20', 'storage.deleteGraceMs=0'];

function instance(settings: object, name = 'cold'): string {
  return `engines.${name}=${JSON.stringify({ use: 'azure', ...accountSettings(azurite), ...settings })}`;
}

test('archives a topic, verifies the archive without the node, and restores a snapshot', async () => {
  const cold = instance({ container: 'archive', createContainer: true, prefix: 'robust/', accessTier: 'Cold' });
  const site = await Site.open([cold, 'snapshots.engine=cold', ...FAST_ARCHIVING]);
  const old = await site.start();
  await old.storage.createTopic('orders', { overrides: { archive: { to: 'cold', after: 50, keepLocal: 0 } } });
  await append(old, 'orders', numberedValues('o', 5));
  const instances = async () => new Set((await shardOf(old, 'orders').segments()).map((one) => one.instance));
  await expect.poll(instances).toEqual(new Set(['cold']));
  await old.storage.createTopic('local');
  await append(old, 'local', numberedValues('l', 5));
  await site.create(old, 'one');
  const records = [await recordsOf(old, 'orders'), await recordsOf(old, 'local')];
  expect(records.flat()).toHaveLength(10);
  await old.stop();

  const archive = (verb: string) => command(['archive', verb, '--engine', 'cold', '--set', cold], { cwd: site.cwd });
  expect(await archive('ls')).toMatchObject({ code: 0, out: expect.stringContaining('orders') });
  expect(await archive('verify')).toMatchObject({ code: 0, error: '' });
  expect(await site.names()).toEqual(['one']);
  const node = await site.restored('one');
  expect([await recordsOf(node, 'orders'), await recordsOf(node, 'local')]).toEqual(records);
});

test('a copy of the node is refused once the original has used the container again', async () => {
  const site = await Site.open([instance({ container: 'copied', createContainer: true })]);
  await (await site.start()).stop();
  await cp(join(site.cwd, 'old'), join(site.cwd, 'copy'), { recursive: true });
  await site.start();
  await expect(site.start('copy')).rejects.toThrow('a copy or a backup');
});

test('verifies and restores a topic whose colder tier is in another container', async () => {
  const sets = [
    instance({ container: 'warm-tier', createContainer: true }, 'warm'),
    instance({ container: 'cold-tier', createContainer: true, accessTier: 'Cold' }),
  ];
  const site = await Site.open([...sets, ...FAST_ARCHIVING]);
  const old = await site.start();
  const run = (...words: string[]) => command(words, { node: old });
  const archive = (...words: string[]) =>
    command(['archive', ...words, '--engine', 'warm', ...sets.flatMap((set) => ['--set', set])], { cwd: site.cwd });
  /** The records in both tiers, and those in the warm tier. */
  const archived = async () => [
    (await archive('cat', 'orders')).out,
    (await archive('cat', 'orders', '--skip-tier', 'cold')).out,
  ];
  await old.storage.createTopic('orders', { overrides: { archive: { to: 'warm', after: 1, keepLocal: 0 } } });
  await run('pub', 'orders', 'old');
  await expect.poll(archived).toEqual(['old\n', 'old\n']);
  await run('topic', 'alter', 'orders', '--archive-tiers', 'cold:50ms');
  await expect.poll(archived).toEqual(['old\n', '']);
  await run('topic', 'alter', 'orders', '--archive-tiers', 'cold:1d');
  await run('pub', 'orders', 'new');
  await expect.poll(archived).toEqual(['old\nnew\n', 'new\n']);
  await old.stop();

  const verified = await archive('verify', '--json');
  expect(verified.code).toBe(0);
  expect(JSON.parse(verified.out)).toMatchObject({ segments: 1, otherTiers: [{ segments: 1, wrong: [] }] });
  expect(await archive('restore', '--data', 'new', '--old-cluster-is-gone')).toMatchObject({ code: 0, error: '' });
  expect(await recordsOf(await site.start('new'), 'orders')).toEqual(['0 old', '1 new']);
});

test.each([
  ['a missing container', {}, /STORE_MISCONFIGURED.*ContainerNotFound.*Create the container/s],
  ['a wrong key', { accountKey: btoa('wrong') }, /STORE_DENIED.*(accountKey|account key)/s],
])('names %s on /readyz, and serves other topics', async (_, settings, cause) => {
  const site = await Site.open([instance({ container: 'missing', patienceMs: 100, ...settings })]);
  const node = await site.start();
  await expect.poll(async () => (await fetch(`${urlOf(node)}/readyz`)).text()).toMatch(cause);
  await node.storage.createTopic('local');
  await append(node, 'local', ['a']);
  expect(await recordsOf(node, 'local')).toEqual(['0 a']);
});

test('two nodes add an instance from a template, and the export omits its secrets', () =>
  withNodes(new MemoryMeta(), async ({ start }) => {
    const { endpoint } = accountSettings(azurite);
    const connectionString = `BlobEndpoint=${endpoint};AccountName=${ACCOUNT};AccountKey=${ACCOUNT_KEY}`;
    const templates = `engineTemplates=${JSON.stringify({
      owner: { use: 'azure', connectionString, createContainer: true },
      sas: { use: 'azure', endpoint, sasToken: await sasFor(`${endpoint}/added`, 'rwdl') },
      wrong: { use: 'azure', ...accountSettings(azurite), accountKey: btoa('wrong') },
    })}`;
    const [one, two] = [await start(1, templates), await start(2, templates)];
    await expect.poll(() => one.storage.placement.nodes().length).toBe(2);
    const add = (name: string, template: string) =>
      `engines add ${name} --use azure --template ${template} --set container=added`;
    expect(await errorOf(one, add('cold', 'sas'))).toMatch(/ContainerNotFound/);
    expect(await errorOf(one, add('cold', 'wrong'))).toMatch(/accountKey|account key/);
    expect(await errorOf(one, `${add('cold', 'owner')} --set accessTier=Archive`)).toMatch(/rehydration/);
    await run(one, `${add('cold', 'owner')} --set accessTier=Cool`);
    await run(one, `${add('hot', 'sas')} --set prefix=hot/`);
    for (const name of ['cold', 'hot']) {
      await run(one, `topic create ${name} --engine ${name}`);
      await run(one, `pub ${name} one`);
      expect(await run(two, `sub ${name} --from start --count 1`)).toBe('one\n');
    }
    const variable = (name: string) => `\${${name}}`;
    expect(JSON.parse(await run(two, 'engines export --json')).engines).toEqual({
      cold: {
        use: 'azure',
        connectionString: variable('COLD_CONNECTION_STRING'),
        createContainer: true,
        container: 'added',
        accessTier: 'Cool',
      },
      hot: { use: 'azure', endpoint, sasToken: variable('HOT_SAS_TOKEN'), container: 'added', prefix: 'hot/' },
    });
  }));

test('writes and drops a table in a container that only tables use', () =>
  withNodes(undefined, async ({ start }) => {
    const node = await start(1, instance({ container: 'lake', createContainer: true }));
    await run(node, 'topic create t --table-to cold --table-every 1s');
    for (const rows of [1, 2]) {
      await run(node, 'pub t record');
      expect((await tableWith(node, rows)).location).toBe('abfs://lake/tables/t');
    }
    await node.storage.deleteTopic('t');
    await run(node, 'table drop t --yes');
    await expect.poll(() => tablesOf(node), POLL).toEqual([]);
  }));
