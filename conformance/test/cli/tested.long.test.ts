import { expect, it } from 'vitest';
import { loadSubject } from '../../src/cli/subject.ts';
import { describeTestedPackage } from '../../src/cli/tested.ts';
import { emptyFolder, modifiedEngineSource } from './engines.ts';

const SCHEMA = `configSchema: { type: 'object', additionalProperties: false, properties: {
  url: { type: 'string', default: 'redis://me:hidden@db:6379/1' },
  pin: { type: 'string', secret: true, default: 'hidden' },
  store: { type: 'object', additionalProperties: false, default: {}, properties: {
    accessKeyId: { type: 'string', default: 'hidden' }, secretAccessKey: { type: 'string', default: 'hidden' }, parts: { type: 'integer', default: 7 },
  } },
} },`;

it('reports the package name, a digest that depends only on its files, and its settings with secrets masked', async () => {
  await using one = await emptyFolder();
  await using two = await emptyFolder();
  const digests: (string | undefined)[] = [];
  for (const { dir, write } of [one, two]) {
    await write(
      'package.json',
      '{ "name": "robust-engine-changed", "version": "1.2.3", "type": "module", "exports": "./index.js" }',
    );
    await write('index.js', modifiedEngineSource(SCHEMA));
    const { name, sha256, settings } = describeTestedPackage(await loadSubject('.', { cwd: dir }));
    expect(name).toBe('robust-engine-changed 1.2.3');
    expect(JSON.stringify(settings)).not.toContain('hidden');
    expect(settings).toMatchObject({ url: 'redis://********@db:6379/1', store: { parts: 7 } });
    digests.push(sha256);
  }
  expect(digests[0]).toMatch(/^[0-9a-f]{64}$/);
  expect(digests[1]).toBe(digests[0]);
  await two.write('index.js', `${modifiedEngineSource(SCHEMA)}\n`);
  expect(describeTestedPackage(await loadSubject('.', { cwd: two.dir })).sha256).not.toBe(digests[0]);
});
