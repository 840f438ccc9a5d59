import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { SchemaRegistry } from '../../src/schemas/registry.ts';

const json = (type) => ({ type: 'JSON', schema: JSON.stringify({ type }), references: [] });
const codeOf = (promise) => promise.then(() => 'ok').catch(({ code }) => code);
const REFUSED = 'SCHEMA_IMPORT_REFUSED';

async function open(meta = new MemoryMeta()) {
  const registry = await SchemaRegistry.open({ meta, clock: systemClock, random: systemRandom, logger: silentLogger });
  onTestFinished(() => registry.close());
  return registry;
}

const check = (registry, valueSchema, prefix, text) =>
  codeOf(
    registry.records.check({ name: 't', settings: { valueSchema } }, [
      { value: Buffer.concat([Buffer.from(prefix, 'hex'), Buffer.from(text)]) },
    ]),
  );

test('imports keep their ids and versions in any order, overwrite nothing, and new ids follow them', async () => {
  const meta = new MemoryMeta();
  const registry = await open(meta);
  const add = (type, as) => codeOf(registry.import('s', json(type), as));
  expect(await add('string', { id: 70 })).toBe(REFUSED);
  await registry.setMode(undefined, 'IMPORT');
  expect([
    await add('string', { id: 70, version: 5 }),
    await add('number', { id: 9, version: 2 }),
    await add('number', { id: 9 }),
  ]).toEqual(['ok', 'ok', 'ok']);
  expect([
    await add('null', { id: 70, version: 6 }),
    await add('null', { id: 71, version: 5 }),
    await add('null', { id: 2 ** 31 }),
  ]).toEqual([REFUSED, REFUSED, 'SCHEMA_INVALID']);
  expect(await codeOf(registry.register('t', json('null')))).toBe(REFUSED);
  expect(await registry.register('s', json('number'))).toEqual({ version: 2, id: 9 });

  const catalog = await (await open(meta)).catalog();
  expect(catalog.versions('s')).toEqual([
    { version: 2, id: 9 },
    { version: 5, id: 70 },
  ]);
  expect([catalog.registryMode('s'), catalog.ownSettings().mode]).toEqual(['IMPORT', 'READONLY']);

  await registry.setMode(undefined, 'READONLY');
  expect(await add('null', { id: 71 })).toBe(REFUSED);
  await registry.setMode(undefined, 'READWRITE');
  expect(await registry.register('t', json('null'))).toEqual({ version: 1, id: 71 });
  expect(await codeOf(registry.setMode('s', 'IMPORT'))).toBe(REFUSED);
  await registry.setMode('s', 'IMPORT', true);
  await add('array', { id: 2 ** 31 - 1 });
  expect(await codeOf(registry.register('u', json('object')))).toBe('SCHEMA_LIMIT');
});

test('records are checked against the imported schema, not an erased one that had its id', async () => {
  const registry = await open();
  await registry.register('s', json('string'));
  expect(await check(registry, 's', '0000000001', '5')).toBe('SCHEMA_MISMATCH');
  for (const isPermanent of [false, true]) await registry.delete('s', 'all', isPermanent);
  await registry.setMode(undefined, 'IMPORT');
  await registry.import('s', json('number'), { id: 1 });
  expect(await check(registry, 's', '0000000001', '5')).toBe('ok');
});

test("the other registry's guid finds a schema under each of its ids", async () => {
  const registry = await open();
  const guid = '01234567-89ab-cdef-0123-456789abcdef';
  const prefix = `01${guid.replaceAll('-', '')}`;
  await registry.setMode(undefined, 'IMPORT');
  await registry.import('a', json('number'), { id: 1, guid });
  await registry.import('b', json('number'), { id: 2, guid });
  expect([await check(registry, 'a', prefix, '5'), await check(registry, 'b', prefix, '5')]).toEqual(['ok', 'ok']);
  for (const isPermanent of [false, true]) await registry.delete('b', 'all', isPermanent);
  expect(await check(registry, 'a', prefix, '5')).toBe('ok');
  expect(await codeOf(registry.import('c', json('null'), { id: 3, guid }))).toBe(REFUSED);
});
