import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemClock } from '@robustmq/core';
import type { FileStore } from '@robustmq/engine-objects/internal';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { callNameNode, put } from '../../../../test/support/servers/hdfs-request.ts';
import { type HdfsServer, startHdfs } from '../../../../test/support/servers/hdfs-server.ts';
import { errorKindOf, storeContract } from '../../../objects/test/store/contract.ts';
import { backendOf } from '../../src/backend.ts';
import type { HdfsSettings } from '../../src/settings.ts';
import { settingsOf } from '../support/settings.ts';

let server: HdfsServer;
beforeAll(async () => {
  server = await startHdfs();
});
afterAll(() => server?.stop());

async function open(own: Partial<HdfsSettings> = {}, at = server): Promise<FileStore> {
  const settings = settingsOf({ nameNodes: [at.nameNode.httpAddress], user: 'root', ...own });
  // the HDFS backend always returns a FileStore
  const store = (await backendOf(settings, systemClock)).store as FileStore;
  store.workIn('contract/tmp/1-1/');
  return store;
}

storeContract('HDFS as an object store', { open, folders: false });

describe('HDFS as a file store', () => {
  let store: FileStore;
  const text = async (key: string, bytes: number): Promise<string> =>
    Buffer.from(await store.getRange(key, 0, bytes)).toString();

  beforeAll(async () => {
    store = await open();
  });
  afterAll(() => store.close());

  test('appends data and reads it back', async () => {
    await store.append('c/log/1', 0, [Buffer.from('one,')]);
    await store.append('c/log/1', 4, [Buffer.from('two'), Buffer.from(',')]);
    await store.append(
      'c/log/1',
      8,
      ['three', ',', 'four'].map((text) => Buffer.from(text)),
    );
    expect(await text('c/log/1', 18)).toBe('one,two,three,four');
    expect(await store.head('c/log/1')).toMatchObject({ bytes: 18 });
    expect(await errorKindOf(store.append('c/log/none', 4, [Buffer.from('x')]))).toBe('not-found');
  });

  test('appends a chunk larger than the send size, and many small ones', async () => {
    const large = Buffer.alloc(3_000_001, 'large');
    const small = Array.from({ length: 10 }, (_, i) => Buffer.alloc(300_000, i));
    await store.append('c/log/2', 0, [large]);
    await store.append('c/log/2', large.length, small);
    expect(Buffer.from(await store.getRange('c/log/2', 0, large.length)).equals(large)).toBe(true);
    for (let i = 0; i < 10; i++)
      expect(
        Buffer.from(await store.getRange('c/log/2', large.length + i * 300_000, 300_000)).equals(
          Buffer.alloc(300_000, i),
        ),
      ).toBe(true);
  });

  test('makes the DataNode sync a new file, also one that is uploaded in parts', async () => {
    const syncs = async (): Promise<number> => {
      const query = 'Hadoop:service=DataNode,name=DataNodeActivity*';
      const { beans } = await (await fetch(`${server.dataNode.httpAddress}/jmx?qry=${query}`)).json();
      return beans[0].FsyncCount;
    };
    // the DataNode caches its metrics for ten seconds, so an earlier count may lack the syncs of other tests
    await sleep(11_000);
    const before = await syncs();
    await store.put('c/ab12/seg/synced', [Buffer.from('whole')], { uid: 'one' });
    const upload = await store.beginUpload('c/ab12/seg/parts', { uid: 'two' });
    await store.putPart('c/ab12/seg/parts', upload, 1, [Buffer.from('part')]);
    await store.completeUpload('c/ab12/seg/parts', upload, ['1']);
    await expect.poll(syncs, { timeout: 25_000, interval: 500 }).toBe(before + 2);
  }, 51_000);

  test('deletes a folder recursively', async () => {
    const before = await open();
    before.workIn('contract/tmp/1-2/');
    const upload = await before.beginUpload('c/ab12/seg/x', { uid: 'left' });
    await before.putPart('c/ab12/seg/x', upload, 1, [Buffer.from('half')]);
    await store.deleteFolder('contract/tmp/1-2/');
    await store.deleteFolder('contract/tmp/1-2/');
    await before.putPart('c/ab12/seg/x', upload, 2, [Buffer.from('more')]).catch(() => {});
    expect(await errorKindOf(before.completeUpload('c/ab12/seg/x', upload, ['1', '2']))).not.toBe('none');
    expect(await store.head('c/ab12/seg/x')).toBeUndefined();
    before.close();
  });

  test('limits the number of directories to one per two-digit hash prefix', async () => {
    for (const name of ['ab12/seg/one/0', 'ab99/seg/two/1', 'manifest/7', 'medium'])
      await store.put(`names/${name}`, [Buffer.from(name)], { uid: 'u' });
    const answer = await fetch(`${server.nameNode.httpAddress}/webhdfs/v1/robust/names?op=LISTSTATUS&user.name=root`);
    const { FileStatuses } = (await answer.json()) as { FileStatuses: { FileStatus: { pathSuffix: string }[] } };
    expect(FileStatuses.FileStatus.map(({ pathSuffix }) => pathSuffix)).toEqual(['ab', 'manifest', 'medium']);
    const found = await store.list({ prefix: 'names/', limit: 10 });
    expect(found.objects.map(({ key }) => key)).toEqual([
      'names/ab12/seg/one/0',
      'names/ab99/seg/two/1',
      'names/manifest/7',
      'names/medium',
    ]);
    expect((await store.list({ prefix: '', limit: 10, delimiter: '/' })).prefixes).toContain('names/');
    const laterPage = await store.list({ prefix: '', limit: 10, delimiter: '/', after: 'names0' });
    expect(laterPage.prefixes).not.toContain('names/');
  });

  test.each([
    ['cut', async (path: string) => await callNameNode(server.nameNode, 'POST', `${path}?op=TRUNCATE&newlength=0`)],
    ['overwritten', async (path: string) => await put(server.nameNode, path, 'another', { overwrite: true })],
  ])('reports a conflict on append if the file was %s externally', async (_, change) => {
    const key = `c/log/${randomUUID()}`;
    await store.append(key, 0, [Buffer.from('one,')]);
    await change(`/robust/${key}`);
    expect(await errorKindOf(store.append(key, 4, [Buffer.from('two')]))).toBe('conflict');
  });

  test('creates nothing while the cluster directory is moved away, and continues when it is back', async () => {
    const own = await open();
    own.workIn('moved/tmp/1-1/');
    await own.put('moved/medium', [Buffer.from('moved')], { uid: 'u', ifAbsent: true });
    await own.append('moved/ab12/log/x', 0, [Buffer.from('one,')]);
    const move = async (from: string, to: string): Promise<void> => {
      const answer = await callNameNode(server.nameNode, 'PUT', `/robust/${from}?op=RENAME&destination=/robust/${to}`);
      expect(Buffer.from(answer.body).toString()).toContain('true');
    };
    await move('moved', 'aside');
    for (const name of ['ab34/seg/y', 'cd56/seg/z']) {
      const writes = [
        () => own.put(`moved/${name}`, [Buffer.from('x')], { uid: 'u' }),
        () => own.append(`moved/${name}`, 0, [Buffer.from('x')]),
        async () => await own.beginUpload(`moved/${name}`, { uid: 'u' }),
      ];
      for (const write of writes) {
        // The first write that finds the folder missing gets a conflict, and is retried.
        const trouble = await errorKindOf(write());
        expect(trouble === 'conflict' ? await errorKindOf(write()) : trouble).toBe('gone');
      }
    }
    await move('aside', 'moved');
    await own.append('moved/ab12/log/x', 4, [Buffer.from('two')]);
    await own.put('moved/cd56/seg/z', [Buffer.from('x')], { uid: 'u' });
    expect(Buffer.from(await own.getRange('moved/ab12/log/x', 0, 7)).toString()).toBe('one,two');
    own.close();
  });

  test('writes, tags and reads under paths with special characters', async () => {
    const prefix = "team's +%41&?#;= ü/";
    const specialStore = await open({ path: '/some place', prefix });
    specialStore.workIn(`${prefix}c/tmp/1-1/`);
    await specialStore.put(`${prefix}c/ab12/seg/x`, [Buffer.from('one')], { uid: 'u' });
    await specialStore.append(`${prefix}c/ab12/log/x`, 0, [Buffer.from('two')]);
    await specialStore.append(`${prefix}c/ab12/log/x`, 3, [Buffer.from('three')]);
    expect(await specialStore.head(`${prefix}c/ab12/seg/x`)).toEqual({ bytes: 3, uid: 'u' });
    const { objects } = await specialStore.list({ prefix: `${prefix}c/`, limit: 10 });
    expect(objects.map(({ key, bytes }) => [key, bytes])).toEqual([
      [`${prefix}c/ab12/log/x`, 8],
      [`${prefix}c/ab12/seg/x`, 3],
    ]);
    specialStore.close();
  });
});

test('without extended attributes, everything works except the uid tag of a file', async () => {
  const plain = await startHdfs({ settings: { 'dfs.namenode.xattrs.enabled': false } });
  try {
    const store = await open({}, plain);
    await store.put('c/ab12/seg/x', [Buffer.from('one')], { uid: 'u' });
    await store.put('c/ab12/seg/y', [Buffer.from('two')], { uid: 'u', ifAbsent: true });
    const upload = await store.beginUpload('c/ab12/seg/z', { uid: 'u' });
    const part = await store.putPart('c/ab12/seg/z', upload, 1, [Buffer.from('three')]);
    await store.completeUpload('c/ab12/seg/z', upload, [part]);
    for (const [name, bytes] of Object.entries({ x: 3, y: 3, z: 5 }))
      expect(await store.head(`c/ab12/seg/${name}`)).toEqual({ bytes, uid: undefined });
    expect(await errorKindOf(store.put('c/ab12/seg/y', [Buffer.from('no')], { uid: 'v', ifAbsent: true }))).toBe(
      'exists',
    );
    store.close();
  } finally {
    await plain.stop();
  }
});
