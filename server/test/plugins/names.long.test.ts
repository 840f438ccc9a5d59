import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import azure from '@robustmq/engine-azure';
import localFile from '@robustmq/engine-local-file';
import { describe, expect, test } from 'vitest';
import { mockService } from '../../../engines/azure/test/support/mock-service.ts';
import { run } from '../support/engine-nodes.ts';
import { command } from '../support/node-fixture.ts';
import { brokerOf, Site } from './site.ts';

const PLUG_IN = 'package robust-engine-vault';
const BUILT_IN = 'first-party';
const SHORT = 'engines.mine.use=vault';
const PACKAGE = 'engines.mine.use=robust-engine-vault';

const refusal = (use: string) => ({ code: 'INSTANCE_CHANGED', hint: expect.stringContaining(`Write \`use: ${use}\``) });

/** A plug-in `vault` and a built-in `vault` that accept the same settings, and record what they open. */
function vaults() {
  const site = new Site();
  const opened: string[] = [];
  const vault = (who: string) => ({
    ...localFile,
    name: 'vault',
    open: (ctx) => {
      opened.push(`${who} ${ctx.instance}`);
      return localFile.open(ctx);
    },
  });
  return {
    site,
    opened,
    install: () => site.install('robust-engine-vault', vault('plug-in')),
    upgrade: () => site.engines.set('vault', async () => ({ default: vault('built-in') })),
  };
}

function azureAt(port: number, name = 'mine'): string {
  const store = { endpoint: `http://127.0.0.1:${port}/a`, container: 'abc', sasToken: 'sv=1&sig=x', patienceMs: 0 };
  return `engines.${name}=${JSON.stringify({ use: 'azure', ...store })}`;
}

/** Leaves Meta as a release that records no owners would have. */
async function forgetOwners({ meta }: Site): Promise<void> {
  const { entries = [] } = (await meta?.list({ prefix: '' })) ?? {};
  const deletes = entries.map(({ key }) => key).filter((key) => key.includes('-owners/'));
  expect(deletes).not.toEqual([]);
  await meta?.commit({ id: systemRandom.uuid(), deletes });
}

describe('when a release adds a built-in engine with the name of a plug-in', () => {
  test('the short name selects the built-in, and the package or path the plug-in', async () => {
    const { site, opened, install, upgrade } = vaults();
    install();
    upgrade();
    await site.sourceAfterStart(SHORT, 'engines.ours.use=robust-engine-vault');
    await site.sourceAfterStart(
      'engines.mine.use="@robustmq/engine-vault"',
      'engines.ours.use=./node_modules/robust-engine-vault',
    );
    expect(opened).toEqual(['built-in mine', 'plug-in ours', 'built-in mine', 'plug-in ours']);
  });

  test.each([true, false])('the built-in never opens its data (owner recorded: %s)', async (isRecorded) => {
    const { site, opened, install, upgrade } = vaults();
    site.meta = new MemoryMeta();
    install();
    await site.sourceAfterStart(SHORT);
    if (!isRecorded) await forgetOwners(site);
    upgrade();
    for (const use of [SHORT, 'engines.mine.use="@robustmq/engine-vault"'])
      await expect(site.start(use)).rejects.toMatchObject(refusal('robust-engine-vault'));
    expect(await site.sourceAfterStart(PACKAGE)).toBe(PLUG_IN);
    expect(opened).toEqual(['plug-in mine', 'plug-in mine']);
  });

  test("the plug-in never opens the built-in's data", async () => {
    const { site, opened, install, upgrade } = vaults();
    upgrade();
    await site.sourceAfterStart(SHORT);
    install();
    await expect(site.start(PACKAGE)).rejects.toMatchObject(refusal('vault'));
    await site.start(SHORT);
    expect(opened).toEqual(['built-in mine', 'built-in mine']);
  });

  test('an instance that never opened can still be given to the other', async () => {
    const { site, upgrade } = vaults();
    site.install('robust-engine-vault', { ...localFile, name: 'vault', open: () => Promise.reject(new Error('no')) });
    upgrade();
    await expect(site.start(PACKAGE)).rejects.toMatchObject({ code: 'IO_ERROR' });
    expect(await site.sourceAfterStart(SHORT)).toBe(BUILT_IN);
  });

  test("the built-in never opens an instance that was added from the plug-in's template", async () => {
    const { site, opened, install, upgrade } = vaults();
    install();
    const node = await site.start('engineTemplates.safe.use=vault');
    await run(node, 'engines add added --use vault');
    await node.stop();
    upgrade();
    await site.sourceAfterStart('engineTemplates.safe.use=vault');
    expect(site.log).toContainEqual(expect.stringContaining('Write `use: robust-engine-vault`'));
    const again = await site.start('engineTemplates.safe.use=robust-engine-vault');
    expect(opened).toEqual(['plug-in added', 'plug-in added']);
    expect(await run(again, 'engines export')).toContain('robust-engine-vault');
  });

  test("a node that joins a cluster must select the instance's owner", async () => {
    const { site, install, upgrade } = vaults();
    site.meta = new MemoryMeta();
    await initCluster(site.meta, { id: 'test', founder: 1, random: systemRandom });
    install();
    upgrade();
    await site.start(PACKAGE);
    await expect(site.start(SHORT, 'node.id=2', 'data=./2')).rejects.toMatchObject(refusal('robust-engine-vault'));
  });
});

test('a short name does not import a package of that name, and no plug-in may have a reserved name', async () => {
  const site = new Site();
  const sourceOf = async (use: string) =>
    (await site.config(`engines.mine.use=${use}`)).engines.find(({ name }) => name === 'mine')?.source;
  for (const name of ['journal', 'robust-engine-journal']) site.write(name, "throw new Error('imported');");
  expect(await sourceOf('journal')).toBe(BUILT_IN);
  site.install('robust-engine-memory', { ...localFile, name: 'memory' });
  await expect(sourceOf('robust-engine-memory')).rejects.toMatchObject({ code: 'PLUGIN_NAME_CLASH' });
});

describe('an instance of azure without a recorded owner', () => {
  async function existingInstance() {
    const { port } = await mockService((response) => response.writeHead(403).end());
    const site = new Site();
    site.meta = new MemoryMeta();
    const [mine, second] = [azureAt(port), azureAt(port, 'second').replace('abc', 'def')];
    await site.sourceAfterStart(mine, second);
    await forgetOwners(site);
    return { site, mine, second };
  }

  test('stays on the built-in that created it, and is refused to a plug-in of another format', async () => {
    const { site, mine } = await existingInstance();
    const properties = { endpoint: {}, container: {}, sasToken: {}, patienceMs: {} };
    const configSchema = { type: 'object', additionalProperties: false, properties };
    site.install('robust-engine-azure', { ...localFile, name: 'azure', configSchema, checkConfig: undefined });
    await expect(site.start(mine, 'engines.mine.use=robust-engine-azure')).rejects.toMatchObject(
      refusal('"@robustmq/engine-azure"'),
    );
    expect(await site.sourceAfterStart(mine)).toBe(BUILT_IN);
  });

  test('is refused to the short name at every start, if it is older than the built-in', async () => {
    const { site, mine, second } = await existingInstance();
    site.install('robust-engine-azure', azure);
    chmodSync(join(site.folder, 'data/FORMAT'), 0o644);
    const refused = (name: string) => ({ ...refusal('robust-engine-azure'), where: `engine instance ${name}` });
    await expect(site.start(mine, second)).rejects.toMatchObject(refused('mine'));
    await expect(site.start(mine, second)).rejects.toMatchObject(refused('mine'));
    const corrected = [mine, second, 'engines.mine.use=robust-engine-azure'];
    await expect(site.start(...corrected)).rejects.toMatchObject(refused('second'));
    const overruled = 'engines.second.use="@robustmq/engine-azure"';
    expect(await site.sourceAfterStart(...corrected, overruled)).toBe('package robust-engine-azure');
  });
});

test('engines ls lists a plug-in beside the built-in of its name', async () => {
  const site = new Site();
  site.install('robust-engine-journal', { ...localFile, name: 'journal' });
  const words = ['engines', 'ls', '--json', '--set', 'engines.mine.use=robust-engine-journal'];
  const rows = JSON.parse((await command(words, { cwd: site.folder })).out);
  expect(rows.filter(({ engine }) => engine === 'journal')).toMatchObject([
    { instances: ['mine'] },
    { source: BUILT_IN, instances: [] },
  ]);
});

describe('a broker plug-in with the name of a built-in', () => {
  const storing = (name: string) =>
    brokerOf(name, ({ meta }) => meta.commit({ id: systemRandom.uuid(), puts: [{ key: 'k', value: Buffer.of(1) }] }));

  test('keeps its rows', async () => {
    const site = new Site();
    site.install('robust-broker-stomp', storing('stomp'));
    await site.sourceAfterStart('brokers.mine.use=stomp');
    site.brokers.set('stomp', async () => ({ default: storing('stomp') }));
    await expect(site.start('brokers.mine.use=stomp')).rejects.toMatchObject(refusal('robust-broker-stomp'));
    expect(await site.sourceAfterStart('brokers.mine.use=robust-broker-stomp')).toBe('package robust-broker-stomp');
  });

  test('does not get the rows of the built-in', async () => {
    const site = new Site();
    site.meta = new MemoryMeta();
    site.brokers.set('amqp', async () => ({ default: storing('amqp') }));
    await site.sourceAfterStart('brokers.mine.use=amqp');
    await forgetOwners(site);
    site.install('robust-broker-amqp', storing('amqp'));
    await expect(site.start('brokers.mine.use=robust-broker-amqp')).rejects.toMatchObject(refusal('amqp'));
    expect(await site.sourceAfterStart('brokers.mine.use=amqp')).toBe(BUILT_IN);
  });
});
