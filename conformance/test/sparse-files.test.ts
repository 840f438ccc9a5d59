import { mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeFileSystem } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test } from 'vitest';
import { sparseFileSystem } from '../src/scale/sparse-files.ts';
import { createSyncFileSystem } from '../src/scale/sparse-sync.ts';

const fs = sparseFileSystem(nodeFileSystem);

async function emptyFolder(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'robust-sparse-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  return dir;
}

test('written data reads back, whether zeros overwrite data or extend the file', async () => {
  const dir = await emptyFolder();
  const random = new SeededRandom(7);
  const below = (limit: number): number => Math.floor(random.next() * limit);
  const worker = await createSyncFileSystem(fs.worker.options as typeof fs.worker);
  const file = await fs.open(join(dir, 'a'), 'wx+');
  const fd = worker.open(join(dir, 'a'), 'r+');
  const wanted = Buffer.alloc(3_000_000);
  let size = 0;
  for (let i = 0; i < 200; i++) {
    const bytes = Buffer.alloc(below(400_000), below(3) === 0 ? 'x' : 0);
    bytes.fill('y', below(bytes.length), below(bytes.length));
    const position = below(2_500_000);
    if (i % 2 === 0) await file.write(bytes, position);
    else worker.writev(fd, [bytes.subarray(0, 1000), bytes.subarray(1000)], position);
    bytes.copy(wanted, position);
    if (bytes.length > 0) size = Math.max(size, position + bytes.length);
  }
  worker.close(fd);
  await file.close();
  expect((await readFile(join(dir, 'a'))).equals(wanted.subarray(0, size))).toBe(true);
});

test('zeros past the end take no space', async () => {
  const dir = await emptyFolder();
  const file = await fs.open(join(dir, 'a'), 'wx+');
  const zeros = Buffer.alloc(16 * 1024 * 1024);
  for (let i = 0; i < 10; i++) await file.write(zeros, i * zeros.length);
  await file.close();
  const { size, blocks } = await stat(join(dir, 'a'));
  expect(size).toBe(10 * zeros.length);
  expect(blocks * 512).toBeLessThan(size / 50);
});
