import { VirtualClock } from '@robustmq/core/internal/testing';
import type { FileStore } from '@robustmq/engine-objects/internal';
import { afterEach, expect, test } from 'vitest';
import { backendOf } from '../src/backend.ts';
import { type HttpFs, startHttpFs } from './support/http-fs.ts';
import { settingsOf } from './support/settings.ts';

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0)) await close();
});

async function storeOn({ server }: HttpFs) {
  const told: string[] = [];
  const logger = { warn: (_: object, message?: string) => void told.push(message ?? '') };
  const settings = settingsOf({ nameNodes: [server.address] });
  const { store, warning } = await backendOf(settings, new VirtualClock(), logger);
  const files = store as FileStore; // the HDFS backend always returns a FileStore
  files.workIn('c/tmp/1/');
  cleanups.push(
    () => files.close(),
    () => server.close(),
  );
  return { files, told, warning };
}

/** @returns for each append, whether the store reported that the file accepts no more */
async function append(files: FileStore, key: string, ...texts: string[]): Promise<boolean[]> {
  const last: boolean[] = [];
  let at = 0;
  for (const text of texts) {
    let isLast = false;
    const takesNoMore = (): void => {
      isLast = true;
    };
    await files.append(key, at, [Buffer.from(text)], { takesNoMore });
    at += text.length;
    last.push(isLast);
  }
  return last;
}

test('objects can be put, replaced, streamed, appended to and read over HttpFS', async () => {
  const { files } = await storeOn(await startHttpFs());
  const text = async (key: string, at: number, bytes: number): Promise<string> =>
    Buffer.from(await files.getRange(key, at, bytes)).toString();
  await files.put('c/medium', [Buffer.from('one')], { uid: 'a' });
  await files.put('c/medium', [Buffer.from('two')], { uid: 'b' });
  expect([await text('c/medium', 0, 3), await files.head('c/medium')]).toEqual(['two', { bytes: 3, uid: 'b' }]);
  await expect(files.put('c/medium', [Buffer.from('no')], { uid: 'c', ifAbsent: true })).rejects.toMatchObject({
    trouble: 'exists',
  });
  const upload = await files.beginUpload('c/seg/1', { uid: 'd' });
  const part = await files.putPart('c/seg/1', upload, 1, [Buffer.from('streamed')]);
  await files.completeUpload('c/seg/1', upload, [part]);
  expect(await text('c/seg/1', 2, 4)).toBe('ream');
  expect(await append(files, 'c/log/1', 'one,', 'two')).toEqual([false, false]);
  expect(await text('c/log/1', 2, 4)).toBe('e,tw');
  await files.delete('c/log/1');
  expect(await files.head('c/log/1')).toBeUndefined();
});

test('a read past the end of a file over HttpFS is reported as truncated', async () => {
  const { files } = await storeOn(await startHttpFs());
  await files.put('c/seg/1', [Buffer.from('short')], { uid: 'a' });
  for (const at of [4, 5, 500])
    await expect(files.getRange('c/seg/1', at, 2)).rejects.toMatchObject({ trouble: 'truncated' });
});

test.each<[string, (files: FileStore) => Promise<unknown>]>([
  ['an appendable file', (files) => files.append('c/log/2', 0, [Buffer.from('one')])],
  ['a stream', (files) => files.beginUpload('c/tmp/x', { uid: 'a' })],
])('HttpFS does not recreate the directories of a moved cluster for %s', async (_, write) => {
  const hdfs = await startHttpFs();
  const { files } = await storeOn(hdfs);
  await files.put('c/medium', [Buffer.from('mark')], { uid: 'a' });
  await files.delete('c/medium');
  hdfs.directories.clear();
  // The first write that finds the directory missing gets a retryable conflict, and the next one gets `gone`.
  for (const trouble of ['conflict', 'gone']) await expect(write(files)).rejects.toMatchObject({ trouble });
  expect([...hdfs.directories]).toEqual([]);
});

test('an erasure-coded directory causes a warning at startup, and appendable files are replicated instead', async () => {
  const hdfs = await startHttpFs('unless asked');
  const { files, told, warning } = await storeOn(hdfs);
  expect(await warning?.()).toMatch(/^\/robust is erasure coded.* hdfs ec -setPolicy -replicate -path \/robust$/);
  expect(await append(files, 'c/log/1', 'one', 'two', 'three')).toEqual([false, false, false]);
  await files.put('c/seg/1', [Buffer.from('whole')], { uid: 'a' });
  expect([...hdfs.files].map(([path, { isCoded }]) => [path, isCoded])).toEqual([
    ['/robust/c/log/1', false],
    ['/robust/c/seg/1', true],
  ]);
  expect(told).toEqual([]);
});

test('if erasure coding is detected later, the first file accepts one append and a warning is logged', async () => {
  const { files, told } = await storeOn(await startHttpFs('unless asked'));
  expect(await append(files, 'c/log/1', 'one')).toEqual([true]);
  expect(await append(files, 'c/log/2', 'one', 'two', 'three')).toEqual([false, false, false]);
  expect(told).toEqual([expect.stringMatching(/is erasure coded/)]);
});

test('a gateway that cannot replicate in an erasure-coded directory causes one warning and no futile appends', async () => {
  const hdfs = await startHttpFs('yes');
  const { files, told, warning } = await storeOn(hdfs);
  await warning?.();
  for (const key of ['c/log/1', 'c/log/2', 'c/log/3']) expect(await append(files, key, 'one')).toEqual([true]);
  expect(told).toEqual([expect.stringMatching(/each flush creates its own file/)]);
  expect(hdfs.server.asked.filter((asked) => asked.includes('APPEND'))).toEqual([]);
});

test('startup continues without a warning if the directory cannot be inspected over HttpFS', async () => {
  const hdfs = await startHttpFs();
  const { warning } = await storeOn(hdfs);
  await hdfs.server.close();
  expect(await warning?.()).toBeUndefined();
});
