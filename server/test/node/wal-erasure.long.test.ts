import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { command, withNode } from '../support/node-fixture.ts';

const SECRET = 'a record that must be forgotten';
const QUICK = ['storage.eraseWithinMs=1s', 'storage.deleteGraceMs=0', 'storage.maintenanceIntervalMs=50'];

async function filesWithSecret(folder: string) {
  const found: string[] = [];
  for (const name of await readdir(folder, { recursive: true }))
    if ((await readFile(join(folder, name)).catch(() => '')).includes(SECRET)) found.push(name);
  return found;
}

test("a deleted topic's records leave every file of an idle node", () =>
  withNode({ sets: QUICK }, async (node, folder) => {
    for (const words of [
      ['topic', 'create', 'people'],
      ['pub', 'people'],
    ])
      expect(await command(words, { node, stdin: SECRET })).toMatchObject({ code: 0 });
    expect(await filesWithSecret(folder)).not.toEqual([]);
    expect(await command(['topic', 'delete', 'people'], { node })).toMatchObject({ code: 0 });
    await expect.poll(() => filesWithSecret(folder), { interval: 200 }).toEqual([]);
  }));
