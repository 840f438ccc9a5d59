import { existsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { eventually } from '../../../support/wait.ts';
import { Readers, WAYS } from './readers.ts';

const readers = new Readers();

test('no reader answers from the old table once its topic was created again', async () => {
  const { site } = readers;
  const create = async (value: string) => {
    await site.createTopic('t');
    await site.produce('t', [{ value }]);
    return await site.published('t', 1);
  };
  const old = await create('old');
  const all = Object.entries(WAYS).flatMap(([reader, ways]) =>
    [...new Set(['folder', ...ways])].map((way) => [reader, way]),
  );
  for (const [reader, way] of all)
    expect(await readers.scan(reader, way, old, [[]])).toMatchObject([[{ value: 'old' }]]);
  await site.api('DELETE', 'topics/t');
  await create('new');
  await eventually(() => !existsSync(`${old.location}/metadata/version-hint.text`));
  for (const [reader, way] of all) {
    const answer = expect(readers.scan(reader, way, old, [[]]), `${reader}, ${way}`);
    if (way === 'folder' || reader === 'ClickHouse') await answer.rejects.toThrow();
    else await answer.resolves.toMatchObject([[{ value: 'new' }]]);
  }
});
