import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { FileCache } from '../src/file-cache.ts';
import { Tail } from '../src/segment/tail.ts';
import { WriteBack } from '../src/write-back.ts';
import { appendTo, newBuffer } from './buffers.ts';

test('open files do not keep the buffers that they were written from', async () => {
  const buffers = [];
  const file = { write: async (bytes) => void buffers.push(new WeakRef(bytes.buffer)) };
  const cache = new FileCache({ open: async () => file }, () => 100);
  const writeBack = new WriteBack({ cache, buffer: newBuffer(4096, 1), segmentBytes: 2 ** 20, totalBytes: 2 ** 26 });
  const segments = Array.from({ length: 50 }, (_, index) => {
    const tail = new Tail(0);
    appendTo(tail, Buffer.alloc(50_000));
    return { log: { tail, bytes: tail.end, path: `${index}` }, unsynced: 0, counted: 0 };
  });
  await Promise.all(segments.map((segment) => writeBack.drain(segment)));

  await nextTurn();
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  expect([cache.open, buffers.length]).toEqual([50, 50]);
  // two are kept for the next writes
  expect(new Set(buffers.flatMap((buffer) => buffer.deref() ?? [])).size).toBe(2);
  await writeBack.stop();
});
