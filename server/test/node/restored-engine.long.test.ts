/** One engine's directory goes back in time, while Meta and the consumers' positions stay. */
import { cpSync } from 'node:fs';
import { readFile, rename, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { command, configIn, inFolder } from '../support/node-fixture.ts';

const HOT = 'data/engines/hot';

test.each([
  ['an older copy of its directory', restoreBackup, ['saved', 'new'], 1],
  ['a truncated write-ahead log', truncateLog, ['saved', 'new'], 1],
  ['a crash that lost nothing', async () => {}, ['saved', 'later', 'last', 'new'], 0],
])(
  'an engine reuses no offset after %s',
  (_, damage, values, gaps) =>
    inFolder(async (folder) => {
      const [first, crashed, backup] = ['first', 'crashed', 'backup'].map((name) => join(folder, name));
      await withNodeIn(first, async (node, meta) => {
        await node.storage.createTopic('work', { overrides: { engine: 'hot', shards: 1 } });
        await command(['pub', 'work', 'saved'], { node });
        copy(join(first, HOT), backup);
        // the second update of the row is from after the first of these appends
        const revision = async () => (await meta.get('cluster/wal-ends/1/hot'))?.revision;
        for (const value of ['later', 'last']) {
          const before = await revision();
          await command(['pub', 'work', value], { node });
          await expect.poll(revision, { timeout: 60_000 }).not.toBe(before);
        }
        // Meta comes first, so that it is not ahead of the engines
        copy(join(first, 'data'), join(crashed, 'data'), /engines$|BALLAST/);
        copy(join(first, 'data/engines'), join(crashed, 'data/engines'));
      });
      await damage(crashed, backup);

      await withNodeIn(crashed, async (node) => {
        const shard = node.storage.shard(node.storage.topic('work'), 0);
        expect((await shard.offsets()).committed).toBeGreaterThanOrEqual(3);
        await command(['pub', 'work', 'new'], { node });
        const { out } = await command(['sub', 'work', '--from', 'start', '--no-follow'], { node });
        expect(out.trim().split('\n')).toEqual(values);
        expect((await shard.offsets()).gaps ?? []).toHaveLength(gaps);
      });
    }),
  300_000,
);

async function restoreBackup(home: string, backup: string): Promise<void> {
  await rm(join(home, HOT), { recursive: true });
  await rename(backup, join(home, HOT));
}

async function truncateLog(home: string): Promise<void> {
  const log = join(home, HOT, 'wal', '000000.wal');
  await truncate(log, (await readFile(log)).indexOf('later'));
}

/** Blocks the node, and leaves out the files that it may be renaming. */
function copy(from: string, to: string, leftOut?: RegExp): void {
  cpSync(from, to, { recursive: true, filter: (path) => !/\.(tmp|new)$/.test(path) && !leftOut?.test(path) });
}

async function withNodeIn(home: string, use): Promise<void> {
  const seen = {};
  const config = await configIn(home, ['engines.hot.use=local-file']);
  const node = await startNode(config, { logger: silentLogger, wrapMeta: (meta) => (seen.meta = meta) });
  try {
    await use(node, seen.meta);
  } finally {
    await node.stop();
  }
}
