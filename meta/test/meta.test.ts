import { mkdtemp, open, readdir, rm, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openLevelMeta } from '@robustmq/meta';
import { afterEach, describe, expect, it } from 'vitest';
import { put } from './port-suite.ts';

const cleanups: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function temporaryDirectory(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'robust-meta-'));
  cleanups.push(() => rm(dir, { recursive: true, force: true }));
  return dir;
}

async function levelMeta(dir: string) {
  const meta = await openLevelMeta({ dir });
  cleanups.push(() => meta.close());
  return meta;
}

const text = (value: Uint8Array | undefined) => (value === undefined ? undefined : Buffer.from(value).toString());

describe('Meta on LevelDB', () => {
  it('keeps rows, revisions and ids across a restart', async () => {
    const dir = await temporaryDirectory();
    const first = await openLevelMeta({ dir });
    const result = await first.commit(put('id-1', 'k', 'v'));
    await first.close();
    const second = await levelMeta(dir);
    expect(await second.get('k')).toMatchObject({ revision: 1 });
    expect(await second.commit(put('id-1', 'k', 'again'))).toEqual(result);
    expect(text((await second.get('k'))?.value)).toBe('v');
  });

  it('rejects opening the same directory twice', async () => {
    const dir = await temporaryDirectory();
    await levelMeta(dir);
    await expect(openLevelMeta({ dir })).rejects.toMatchObject({ code: 'DIRECTORY_LOCKED' });
  });

  it('reports CORRUPT when a damaged file lost an acknowledged commit', async () => {
    const dir = await temporaryDirectory();
    const meta = await openLevelMeta({ dir });
    for (let i = 0; i < 50; i++) await meta.commit(put(`id-${i}`, `key-${i}`, 'v'.repeat(200)));
    await meta.close();
    const log = (await readdir(dir)).find((name) => name.endsWith('.log'));
    expect(log).toBeDefined();
    const file = await open(join(dir, log ?? ''), 'r+');
    await file.write(Buffer.from('garbage garbage garbage'), 0, 23, 4000);
    await file.close();
    await expect(openLevelMeta({ dir })).rejects.toMatchObject({ code: 'CORRUPT' });
  });

  it.each(['MANIFEST', 'CURRENT', '.ldb'])('reports CORRUPT when its %s is missing or truncated', async (name) => {
    for (const damage of [(path: string) => rm(path), (path: string) => truncate(path, 7)]) {
      const dir = await temporaryDirectory();
      for (const id of ['a', 'b']) {
        const meta = await openLevelMeta({ dir });
        await meta.commit(put(id, id, 'x'));
        await meta.close();
      }
      await damage(join(dir, (await readdir(dir)).find((each) => each.includes(name)) ?? 'none'));
      await expect(openLevelMeta({ dir })).rejects.toMatchObject({ code: 'CORRUPT' });
    }
  });

  it('reports CORRUPT when its manifest is damaged', async () => {
    const dir = await temporaryDirectory();
    const meta = await openLevelMeta({ dir });
    await meta.commit(put('a', 'k', 'v'));
    await meta.close();
    const current = await open(join(dir, 'CURRENT'), 'r+');
    await current.write(Buffer.from('NONSENSE-0000\n'), 0, 14, 0);
    await current.close();
    await expect(openLevelMeta({ dir })).rejects.toMatchObject({
      code: 'CORRUPT',
      hint: expect.stringContaining('backup'),
    });
  });
});
