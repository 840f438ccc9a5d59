import { VirtualClock } from '@robustmq/core/internal/testing';
import type { FileStore } from '@robustmq/engine-objects/internal';
import { expect, test } from 'vitest';
import { backendOf } from '../src/backend.ts';
import { json, startMockServer } from './support/mock-server.ts';
import { settingsOf } from './support/settings.ts';

/**
 * Runs `run` against a mock HDFS whose files have the given length whatever was sent, as if a proxy had truncated the
 * upload and ended it cleanly.
 */
async function runWithFileLength(length: number, run: (store: FileStore) => Promise<unknown>): Promise<unknown> {
  const status = { pathSuffix: '', type: 'FILE', length, modificationTime: 7 };
  const server = await startMockServer((request, response) => {
    const query = new URL(request.url ?? '', 'http://x').searchParams;
    const op = query.get('op');
    if (request.url?.startsWith('/data') === true) {
      request.resume().on('end', () => response.writeHead(201).end());
    } else if (op === 'CREATE' || op === 'APPEND') {
      request.resume();
      response.writeHead(307, { location: `${server.address}/data` }).end();
    } else if (op === 'GETFILESTATUS') json(200, { FileStatus: status })(request, response);
    else if (op === 'SETXATTR' || query.has('renameoptions')) request.resume() && response.writeHead(200).end();
    else json(200, { boolean: true })(request, response);
  });
  const { store } = await backendOf(settingsOf({ nameNodes: [server.address] }), new VirtualClock());
  try {
    return await run(store as FileStore).then(
      () => 'stored',
      (error: unknown) => error,
    );
  } finally {
    store.close();
    await server.close();
  }
}

const uploadInParts = async (store: FileStore): Promise<void> => {
  const upload = await store.beginUpload('c/seg/1', { uid: 'u' });
  const tags = [
    await store.putPart('c/seg/1', upload, 1, [Buffer.from('ab')]),
    await store.putPart('c/seg/1', upload, 2, [Buffer.from('cd'), Buffer.from('e')]),
  ];
  await store.completeUpload('c/seg/1', upload, tags);
};

test.each([
  [
    'an object',
    async (store: FileStore) => await store.put('c/seg/1', [Buffer.from('abc'), Buffer.from('de')], { uid: 'u' }),
  ],
  ['the first append to a file', async (store: FileStore) => await store.append('c/log/1', 0, [Buffer.from('abcde')])],
  ['a multipart object', uploadInParts],
])('%s counts as stored only if all of it arrived', async (_, write) => {
  expect(await runWithFileLength(5, write)).toBe('stored');
  for (const length of [4, 6, 0]) expect(await runWithFileLength(length, write)).toMatchObject({ trouble: 'conflict' });
});
