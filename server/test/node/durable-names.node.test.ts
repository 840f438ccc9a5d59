import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeFileSystem } from '@robustmq/core';
import { afterEach, expect, test, vi } from 'vitest';
import { inFolder, withNode } from '../support/node-fixture.ts';

afterEach(() => vi.restoreAllMocks());

test('mkdir syncs each directory that gains an entry, and none if the path exists', () =>
  inFolder(async (folder) => {
    const synced = vi.spyOn(nodeFileSystem, 'syncDirectory');
    await nodeFileSystem.mkdir(join(folder, 'a/b/c'));
    expect((await stat(join(folder, 'a/b/c'))).isDirectory()).toBe(true);
    expect(synced.mock.calls.flat()).toEqual([join(folder, 'a/b'), join(folder, 'a'), folder]);
    synced.mockClear();
    await nodeFileSystem.mkdir(join(folder, 'a/b/c'));
    expect(synced).not.toHaveBeenCalled();
  }));

test("the parents of a new data directory, its subfolders and an engine's external folder are synced", () =>
  inFolder((disk) => {
    const synced = vi.spyOn(nodeFileSystem, 'syncDirectory');
    return withNode({ sets: [`engines.local.dir=${disk}/its/own`] }, async ({ config }, folder) => {
      const paths = new Set(synced.mock.calls.flat());
      const parents = [folder, config.data, join(config.data, 'engines'), disk, join(disk, 'its')];
      for (const parent of parents) expect(paths).toContain(parent);
    });
  }));
