import { stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { until } from '../../support/wait.ts';

const MiB = 2 ** 20;

export async function waitForBallast(data: string): Promise<void> {
  await until('the ballast', async () => (await stat(join(data, 'BALLAST'))).size === 32 * MiB);
}

/** Another program fills the disk. Pause a running node first, or this also takes the space of its released ballast. */
export async function takeLastByte(file: string): Promise<void> {
  await expect(writeFile(file, Buffer.alloc(280 * MiB))).rejects.toThrow('ENOSPC');
}
