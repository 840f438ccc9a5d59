import { join } from 'node:path';
import { expect, test } from 'vitest';
import { append, recordsOf, Site } from './site.ts';

const DIRECTORY_ENGINE = join(import.meta.dirname, '../../../../core/test/archive/directory-engine.ts');

test('a restored snapshot keeps archive.within, whether the topic or a rule set it', async () => {
  const site = await Site.open();
  const lake = (path) => `engines.lake=${JSON.stringify({ use: DIRECTORY_ENGINE, path: join(site.cwd, path) })}`;
  const old = await site.start('old', [lake('a'), 'topics=[{ match: ruled, archive: { to: lake, within: 2m } }]']);
  await old.storage.createTopic('own', { overrides: { archive: { to: 'lake', within: 60_000 } } });
  await old.storage.createTopic('ruled');
  await append(old, 'own', ['paid']);
  const { name } = await site.create(old);

  const node = await site.restored(name, 'new', [lake('b')]);
  expect(['own', 'ruled'].map((topic) => node.storage.topic(topic).settings.archive)).toMatchObject([
    { to: 'lake', within: 60_000, keepLocal: 120_000 },
    { to: 'lake', within: 120_000, keepLocal: 240_000 },
  ]);
  expect(await recordsOf(node, 'own')).toEqual(['0 paid']);

  const withoutLake = await site.restored(name, 'plain');
  const { settings } = await withoutLake.storage.alterTopic('own', { retention: { ms: -1 } });
  expect(settings.archive.to).toBe('none');
  expect(settings.archive.within).toBeUndefined();
});
