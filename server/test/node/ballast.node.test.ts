import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeFileSystem, silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test } from 'vitest';
import { ballastLoop } from '../../src/node/ballast.ts';

const MiB = 2 ** 20;

test('the ballast is completed when the disk gets full, and released when no space is left', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'robust-ballast-'));
  onTestFinished(() => rm(dataDir, { recursive: true }));
  const path = join(dataDir, 'BALLAST');
  const sizeAfterRound = async (freeMiB: number): Promise<number | undefined> => {
    const fs = { ...nodeFileSystem, freeBytes: async () => freeMiB * MiB };
    const loop = ballastLoop({ fs, dataDir, clock: new VirtualClock(), logger: silentLogger });
    loop.run();
    await loop.stop();
    return (await stat(path).catch(() => undefined))?.size;
  };
  expect(await sizeAfterRound(100_000)).toBeUndefined();
  await writeFile(path, Buffer.alloc(31 * MiB));
  expect(await sizeAfterRound(1000)).toBe(32 * MiB);
  expect(await sizeAfterRound(10)).toBe(32 * MiB);
  expect(await sizeAfterRound(0)).toBeUndefined();
  expect(await sizeAfterRound(32)).toBeUndefined();
});
