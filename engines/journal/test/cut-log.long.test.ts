import { cp, readFile, rename, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { append, createSegment, Nodes, read } from './nodes.ts';

test.each([
  [1, 0],
  [4096, 0],
  [4096, 2],
])(
  'a replica whose log was truncated at a multiple of %i bytes does not decide the segment end, even after %i restarts',
  async (step, restarts) => {
    const all = await Nodes.start(1, 2, 3);
    const writer = await createSegment(all.engines.get(1), 's');
    await all.stop(3);
    await append(writer, 0, 20);
    // the state after a crash: the records are only in the write-ahead log
    const crashed = `${all.dirOf(2)}.crashed`;
    await cp(all.dirOf(2), crashed, {
      recursive: true,
      filter: (path) => !/lock|(?<!000000)\.wal/i.test(path.slice(all.dirOf(2).length)),
    });
    for (const node of [1, 2]) await all.stop(node);
    await rm(all.dirOf(2), { recursive: true });
    await rename(crashed, all.dirOf(2));
    const log = join(all.dirOf(2), 'wal', '000000.wal');
    await truncate(log, Math.floor((await readFile(log)).indexOf('record 10') / step) * step);

    for (const node of [2, 3]) await all.start(node);
    for (let i = 0; i < restarts; i++) await all.stop(2).then(() => all.start(2));
    await expect(all.engines.get(2).recover('s', { epoch: 2 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    await all.start(1);
    expect(await all.engines.get(2).recover('s', { epoch: 2 })).toMatchObject({ end: 20 });
    expect(await read(all.engines.get(2), 's')).toBe(20);
  },
  120_000,
);
