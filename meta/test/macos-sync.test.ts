import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type FileSystem, nodeFileSystem } from '@robustmq/core';
import type { MetaCommit } from '@robustmq/core/internal/meta';
import { Level } from 'level';
import { expect, onTestFinished, test } from 'vitest';
import { type Database, LevelRows } from '../src/level-rows.ts';

const COMMIT: MetaCommit = { revision: 1, id: 'one', events: [] };

async function openRows(
  platform: NodeJS.Platform,
  hasLog: boolean,
  onSync: () => void,
): Promise<[LevelRows, Database]> {
  const dir = await mkdtemp(join(tmpdir(), 'macos-meta-'));
  const db: Database = new Level(dir, { valueEncoding: 'view' });
  await db.open();
  const fs: FileSystem = {
    ...nodeFileSystem,
    open: async (path, flags) => {
      const file = await nodeFileSystem.open(path, flags);
      const datasync = file.datasync.bind(file);
      return Object.assign(file, { datasync: () => datasync().then(onSync) });
    },
  };
  const rows = new LevelRows(db, dir, { platform, hasLog, fs });
  onTestFinished(async () => {
    await rows.close();
    await rm(dir, { recursive: true });
  });
  await rows.load();
  return [rows, db];
}

test.each([
  { platform: 'linux', hasLog: false, expected: ['written'] },
  { platform: 'darwin', hasLog: false, expected: ['written', 'flushed'] },
  { platform: 'darwin', hasLog: true, expected: ['written', 'flushed'] },
] as const)(
  'on $platform (Raft: $hasLog) a commit resolves after these steps: $expected',
  async ({ platform, hasLog, expected }) => {
    const steps: string[] = [];
    const [rows, db] = await openRows(platform, hasLog, () => steps.push('flushed'));
    db.on('write', () => steps.push('written'));
    await rows.write([COMMIT]);
    expect(steps).toEqual(expected);
  },
);

test('on macOS a commit fails when the drive cannot be flushed', async () => {
  const [rows] = await openRows('darwin', false, () => {
    throw new Error('EIO');
  });
  await expect(rows.write([COMMIT])).rejects.toThrow('EIO');
});
