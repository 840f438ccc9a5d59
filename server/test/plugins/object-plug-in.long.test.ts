import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MemoryPlan } from '../../src/memory/memory-plan.ts';
import { append, numberedValues, recordsOf, Site } from '../features/snapshots/site.ts';
import { command, configIn, inFolder } from '../support/node-fixture.ts';

const ENGINE = join(import.meta.dirname, '../../../engines/objects/test/simple/folder-engine.ts');
const VALUES = numberedValues('v', 8);
const RECORDS = VALUES.map((value, offset) => `${offset} ${value}`);
const POLL_OPTIONS = { timeout: 40_000, interval: 250 };

const setsFor = (path: string): string[] => [
  `engines.cold={use: ${ENGINE}, path: ${path}}`,
  'snapshots.engine=cold',
  'storage.maintenanceIntervalMs=50',
  'storage.deleteGraceMs=0',
];

test('an engine from defineObjectEngine holds a topic across a restart, and a snapshot', () =>
  inFolder(async (path) => {
    const site = await Site.open(setsFor(path));
    const first = await site.start();
    await first.storage.createTopic('direct', { overrides: { engine: 'cold' } });
    await append(first, 'direct', VALUES);
    await first.stop();
    const second = await site.start();
    expect(await recordsOf(second, 'direct')).toEqual(RECORDS);
    await site.create(second, 'one');
    await second.stop();
    expect(await site.names()).toEqual(['one']);
    const restored = await site.restored('one');
    expect(await recordsOf(restored, 'direct')).toEqual(RECORDS);
    await restored.stop();
  }));

test.each([
  [
    'a tier',
    { archive: { to: 'cold', after: 1, keepLocal: 0 }, segment: { ms: 1 } },
    ['storage.manifestIntervalMs=50'],
  ],
  ['the target of archive.within', { archive: { to: 'cold', within: 5000 } }, []],
])('as %s, it is listed, read, verified and restored', (_, overrides, sets) =>
  inFolder(async (path) => {
    const site = await Site.open(setsFor(path));
    const flags = setsFor(path).flatMap((set) => ['--set', set]);
    const archive = (...words: string[]) => command(['archive', ...words, ...flags], { cwd: site.cwd });
    const old = await site.start('old', sets);
    await old.storage.createTopic('audit', { overrides });
    await append(old, 'audit', VALUES);
    await expect.poll(async () => (await archive('cat', 'audit')).out, POLL_OPTIONS).toBe(`${VALUES.join('\n')}\n`);
    expect(await recordsOf(old, 'audit')).toEqual(RECORDS);
    await old.stop();
    expect((await archive('ls')).out).toMatch(/^audit +1 /m);
    expect(await archive('verify')).toMatchObject({ code: 0 });
    expect(await archive('restore', '--data', 'new', '--old-cluster-is-gone')).toMatchObject({ code: 0 });
    const restored = await site.start('new');
    expect(await recordsOf(restored, 'audit')).toEqual(RECORDS);
    await restored.stop();
  }),
);

test('the memory total lowers its pools like those of s3', async () => {
  const config = await configIn('.', setsFor('unused'));
  const cold = config.engines.find(({ name }) => name === 'cold');
  expect(new MemoryPlan(config, 512 * 2 ** 20).sized('engines', cold).config.cacheBytes).toBeLessThan(64 * 2 ** 20);
});
