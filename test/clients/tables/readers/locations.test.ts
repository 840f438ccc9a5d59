import { rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { Readers, RUST, WAYS } from './readers.ts';

const readers = new Readers();

beforeAll(async () => {
  await readers.site.createTopic('t');
  await readers.site.produce('t', [{ value: 'row' }]);
});

test.each(['café au lait', '100% a%20b', 'c#'])('readers follow a table that was moved to "%s"', async (name) => {
  const { site } = readers;
  const [from, to] = [dirname((await site.published('t', 1)).location), join(site.nodes.diskOf(1), name)];
  await site.nodes.stop(1);
  await rename(from, to);
  await site.nodes.start(1, [], [`tables.dir=${JSON.stringify(to)}`]);
  await site.untilTable('t', ({ location }) => location === join(to, 't'));
  const table = await site.published('t', 1);
  for (const [reader, [way]] of Object.entries(WAYS)) {
    const answer = expect(readers.scan(reader, way, table, [[]]), reader);
    // such a path stays bare, because PyIceberg ends a URI at `#` and does not decode `%23`
    if (name.includes('#') && reader === RUST) await answer.rejects.toThrow('relative URL without a base');
    else await answer.resolves.toMatchObject([[{ value: 'row' }]]);
  }
});
