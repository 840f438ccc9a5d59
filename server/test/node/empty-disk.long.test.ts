import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { configIn, inFolder, withNode } from '../support/node-fixture.ts';

const INIT = { kind: 'init' };
const NEXT_STEP = expect.stringMatching(/cluster remove (ID|\d) --machine-is-off/);

const start = async (folder, sets, begin = undefined) =>
  startNode(await configIn(folder, sets), { logger: silentLogger, begin });

test.each(['CLUSTER', 'engines/journal/segment'])(
  'a node that has only %s left does not create a new cluster',
  (leftover) =>
    inFolder(async (folder) => {
      await mkdir(join(folder, 'data/engines/journal'), { recursive: true });
      await writeFile(join(folder, 'data', leftover), 'of the former cluster');
      if (leftover === 'CLUSTER') await writeFile(join(folder, 'data/FORMAT'), 'robustmq data 1\n');
      const sets = [`meta.port=${await freePort()}`];
      await expect(start(folder, sets, INIT)).rejects.toMatchObject({ code: 'DATA_FOREIGN', hint: NEXT_STEP });
      expect(await readdir(join(folder, 'data'))).not.toContain('raft');
    }),
);

test('a node with journal data on another volume does not create a new cluster', () =>
  inFolder(async (folder) => {
    await mkdir(join(folder, 'volume'));
    await writeFile(join(folder, 'volume/segment'), 'of the former cluster');
    const sets = [
      `meta.port=${await freePort()}`,
      'engines.journal.use=journal',
      `engines.journal.dir=${folder}/volume`,
    ];
    await expect(start(folder, sets, INIT)).rejects.toMatchObject({ code: 'DATA_FOREIGN', hint: NEXT_STEP });
  }));

test('an empty node with meta.seeds does not run alone', () =>
  inFolder(async (folder) => {
    const sets = [`meta.seeds=["127.0.0.1:${await freePort()}"]`];
    await expect(start(folder, sets)).rejects.toMatchObject({ code: 'NOT_A_MEMBER', hint: NEXT_STEP });
  }));

test('a member that has lost its disk does not run alone after a plain start', async () => {
  const port = await freePort();
  await withNode({ sets: [`meta.port=${port}`], world: { begin: INIT } }, (first, firstFolder) =>
    inFolder(async (folder) => {
      const sets = [`meta.port=${await freePort()}`];
      const begin = { kind: 'join', at: `127.0.0.1:${port}`, tokenFile: join(firstFolder, 'data/raft/TOKEN') };
      const second = await start(folder, sets, begin);
      const scraped = await second.metrics.text().finally(() => second.stop());
      expect(scraped).toContain(`robust_meta_leader ${first.status().nodeId}\n`);
      await rm(join(folder, 'data'), { recursive: true });
      await expect(start(folder, sets)).rejects.toMatchObject({ code: 'CLUSTER_EXISTS', hint: NEXT_STEP });
    }),
  );
});
