import { type FileSystem, StorageError } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { isBodyIntact } from '../src/wal/body-check.ts';
import { CONTROL, type FromWorker, type ToWorker } from '../src/wal/channel.ts';
import type { FilePreparer } from '../src/wal/file-preparer.ts';
import { ENTRY_HEADER_BYTES, entryBytes, KIND, readEntryHeader } from '../src/wal/frames.ts';
import type { Ring } from '../src/wal/ring.ts';
import { Wal } from '../src/wal/wal.ts';
import { WalFiles } from '../src/wal/wal-files.ts';
import type { WalWorker } from '../src/wal/wal-worker.ts';
import { batch } from './batches.ts';
import { newRing } from './buffers.ts';

const START = 1000;
const GENERATION = 3;
const MARK_MS = 50;
const FILE_BYTES = 16 * 1024;
const FIELDS = { number: 5, epoch: 2, offset: 9 };
const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A mock of the log's worker, driven by the test. */
class MockWorker {
  readonly sent: ToWorker[] = [];
  granted: number[] = [];
  stopped = false;
  readonly #control: Int32Array;
  #listener: (message: FromWorker) => void = () => {};

  constructor(ring: Ring) {
    this.#control = new Int32Array(ring.control);
  }

  get grantsOut(): number {
    return this.granted.length;
  }

  get files(): number[] {
    return this.sent.flatMap((message) => (message.kind === 'file' ? [message.file.sequence] : []));
  }

  get published(): number {
    return Atomics.load(this.#control, CONTROL.published);
  }

  listen(listener: (message: FromWorker) => void): void {
    this.#listener = listener;
  }

  send(message: ToWorker): void {
    if (message.kind === 'file') this.granted.push(message.file.sequence);
    this.sent.push(message);
  }

  entered(sequence: number): void {
    this.granted = this.granted.filter((one) => one >= sequence);
  }

  async stop(): Promise<void> {
    this.stopped = true;
  }

  say(message: FromWorker): void {
    if (message.kind === 'failed') this.granted = [];
    this.#listener(message);
  }

  /** Sets the total number of entry bytes that are durable. */
  write(durable: number, sequence = 1, offset = 4096): void {
    Atomics.add(this.#control, CONTROL.turn, 2);
    Atomics.store(this.#control, CONTROL.durable, durable);
    Atomics.store(this.#control, CONTROL.sequence, sequence);
    Atomics.store(this.#control, CONTROL.offset, offset);
  }

  /** Like {@link write}, and also sends a progress message unless one is still unhandled. */
  async writeAndNotify(durable: number, sequence = 1, offset = 4096): Promise<void> {
    this.write(durable, sequence, offset);
    if (Atomics.exchange(this.#control, CONTROL.told, 1) === 0) this.say({ kind: 'progress' });
    await nextTick();
    await nextTick();
  }
}

interface Options {
  readonly ringBytes?: number;
  readonly limit?: number;
  readonly prepares?: boolean;
}

function setUp({ ringBytes = 4096, limit = 4, prepares = true }: Options = {}) {
  const ring = newRing(ringBytes);
  const thread = new MockWorker(ring);
  const clock = new VirtualClock();
  const told: string[] = [];
  const hooks = { progress: (): void => {} };
  const made = { count: 0, prepares, finish: (): void => {} };
  // only these members are used
  const preparer = {
    fileBytes: FILE_BYTES,
    busy: false,
    prepare: (): Promise<boolean> => {
      made.count++;
      preparer.busy = true;
      return new Promise((resolve) => {
        made.finish = () => {
          preparer.busy = false;
          resolve(made.prepares);
        };
      });
    },
    stop: async () => void told.push('preparer stopped'),
  };
  const files = new WalFiles({} as FileSystem, 'wal', limit, [], { generation: GENERATION, nextSequence: 1 });
  const wal = new Wal({
    ring,
    files,
    clock,
    generation: GENERATION,
    position: START,
    markIdleMs: MARK_MS,
    worker: thread as unknown as WalWorker,
    preparer: preparer as unknown as FilePreparer,
    onFailure: (code, detail) => {
      told.push(`failed ${code} ${detail}`);
      return new StorageError('IO_ERROR', detail);
    },
    onFull: (detail) => told.push(`full ${detail}`),
    onDead: (error) => told.push(`dead ${error.message}`),
    onProgress: () => {
      told.push('progress');
      hooks.progress();
    },
  });
  const settled: string[] = [];
  /** Appends one batch, which appears in `settled` under its offset. */
  const append = (offset: number, payloadBytes = 39): number => {
    const bytes = batch(offset, payloadBytes);
    wal.append(5, 2, offset, 1, [bytes], bytes.length, {
      end: 0,
      durable: () => void settled.push(`${offset}`),
      failed: (error) => void settled.push(`${offset} ${error.code}`),
    });
    return entryBytes(bytes.length);
  };
  return { ring, thread, clock, told, hooks, made, files, wal, settled, append };
}

/** The size of an entry with a body of 100 bytes, including header and padding. */
const ENTRY_BYTES = entryBytes(100);

test('appends are consecutive entries that read back intact at their positions', async () => {
  const { ring, wal, append, thread } = setUp();
  const batches = [batch(0, 10), batch(1, 22)];
  const bytes = batches.reduce((sum, one) => sum + one.length, 0);
  wal.append(7, 2, 0, 2, batches, bytes, { end: 0, durable: () => {}, failed: () => {} });
  append(2);
  const second = START + entryBytes(bytes);
  expect(wal.position).toBe(second + ENTRY_BYTES);
  const memory = ring.buffer.blocks.bytes;
  const header = readEntryHeader(memory, 0, START, GENERATION);
  expect(header).toMatchObject({
    kind: KIND.append,
    parts: 2,
    number: 7,
    epoch: 2,
    offset: 0,
    count: 2,
    bodyBytes: bytes,
  });
  expect(header !== undefined && isBodyIntact(memory, 0, header)).toBe(true);
  const next = readEntryHeader(memory, second - START, second, GENERATION);
  expect(next).toMatchObject({ kind: KIND.append, parts: 1, number: 5, offset: 2, count: 1 });
  expect(next !== undefined && isBodyIntact(memory, second - START, next)).toBe(true);
  // appends in the same event loop turn form one group
  expect(thread.published).toBe(0);
  await nextTick();
  expect(thread.published).toBe(wal.position - START);
  append(3);
  await nextTick();
  expect(thread.published).toBe(wal.position - START);
});

test('other entries also read back intact, and settle in order once durable', async () => {
  const { ring, wal, settled, append, thread } = setUp();
  append(0);
  const written = wal.write('seal', FIELDS, Buffer.from('who'), () => void settled.push('seal'));
  append(1);
  await nextTick();
  const memory = ring.buffer.blocks.bytes;
  const header = readEntryHeader(memory, ENTRY_BYTES, START + ENTRY_BYTES, GENERATION);
  expect(header).toMatchObject({ kind: KIND.seal, parts: 0, count: 0, ...FIELDS, bodyBytes: 3 });
  expect(header !== undefined && isBodyIntact(memory, ENTRY_BYTES, header)).toBe(true);
  await thread.writeAndNotify(ENTRY_BYTES + entryBytes(3));
  await written;
  expect(settled).toEqual(['0', 'seal']);
});

test('only durable entries settle, in order', async () => {
  const { wal, settled, append, thread, ring, told } = setUp();
  for (const offset of [0, 1, 2]) append(offset);
  await nextTick();
  await thread.writeAndNotify(2 * ENTRY_BYTES - 8, 1, 8192);
  expect(settled).toEqual(['0']);
  await thread.writeAndNotify(2 * ENTRY_BYTES, 1, 12_288);
  expect(settled).toEqual(['0', '1']);
  expect(wal.durable).toEqual({ position: START + 2 * ENTRY_BYTES, sequence: 1, offset: 12_288 });
  expect(ring.free).toBe(4096 - ENTRY_BYTES);
  append(3);
  await thread.writeAndNotify(4 * ENTRY_BYTES, 2);
  expect(settled).toEqual(['0', '1', '2', '3']);
  expect(wal.durable).toEqual({ position: wal.position, sequence: 2, offset: 4096 });
  expect(told.filter((one) => one === 'progress').length).toBeGreaterThanOrEqual(3);
});

test('thousands of entries settle over several event loop turns, and the durable position advances only after the last', async () => {
  const { wal, settled, append, thread, ring } = setUp({ ringBytes: 2 * 1024 * 1024 });
  for (let offset = 0; offset < 6000; offset++) append(offset);
  thread.write(5500 * ENTRY_BYTES);
  thread.say({ kind: 'progress' });
  await nextTick();
  expect(settled.length).toBe(1024);
  expect(wal.durable.position).toBe(START);
  expect(ring.free).toBe(2 * 1024 * 1024 - (6000 - 1024) * ENTRY_BYTES);
  for (let turn = 0; turn < 8; turn++) await nextTick();
  expect(settled.length).toBe(5500);
  expect(wal.durable.position).toBe(START + 5500 * ENTRY_BYTES);
  await thread.writeAndNotify(6000 * ENTRY_BYTES);
  expect(settled).toEqual(Array.from({ length: 6000 }, (_, offset) => `${offset}`));
});

test('a flush waits only for earlier entries', async () => {
  const { wal, settled, append, thread } = setUp();
  await wal.settledSoFar();
  append(0);
  const flushed = wal.settledSoFar().then(() => settled.push('flushed'));
  append(1);
  await thread.writeAndNotify(ENTRY_BYTES);
  await flushed;
  expect(settled).toEqual(['0', 'flushed']);
  const failed = wal.settledSoFar();
  thread.say({ kind: 'failed', code: 'EIO', detail: 'x', sequence: 1 });
  await failed;
  expect(settled).toEqual(['0', 'flushed', '1 IO_ERROR']);
});

test('a failed write fails only the entries that are not durable, and the log continues in another file', async () => {
  const { wal, settled, append, thread, ring, told } = setUp();
  append(0);
  append(1);
  append(2);
  // the first is durable, but the main thread has not polled yet
  thread.write(ENTRY_BYTES);
  thread.say({ kind: 'failed', code: 'EIO', detail: 'gone', sequence: 1 });
  expect(settled).toEqual(['0', '1 IO_ERROR', '2 IO_ERROR']);
  expect(told).toContain('failed EIO gone');
  expect(wal.dead).toBeUndefined();
  expect(ring.free).toBe(4096);
  // The position is published before the worker wakes, so that the failed entries do not look new.
  expect(thread.published).toBe(3 * ENTRY_BYTES);
  const resume = thread.sent.at(-2);
  expect(resume).toEqual({
    kind: 'resume',
    position: START + 3 * ENTRY_BYTES,
    published: 3 * ENTRY_BYTES,
    address: 3 * ENTRY_BYTES,
  });
  // a new file is granted next; the failed file and the one after it are not written again
  expect(thread.files.slice(-1)).toEqual([2]);
  append(3);
  await thread.writeAndNotify(4 * ENTRY_BYTES, 2);
  expect(settled.at(-1)).toBe('3');
});

test('when the thread exits, nothing more is written and all later entries are refused', async () => {
  const { wal, settled, append, thread, told } = setUp();
  append(0);
  const waiting = wal.write('fence', FIELDS, Buffer.alloc(8000)).catch((error: StorageError) => error.code);
  thread.say({ kind: 'failed', code: 'THREAD', detail: 'it ended', sequence: 1 });
  expect(settled).toEqual(['0 IO_ERROR']);
  expect(await waiting).toBe('IO_ERROR');
  expect(wal.dead?.code).toBe('IO_ERROR');
  expect(told).toContain('dead it ended');
  expect(thread.sent.some((message) => message.kind === 'resume')).toBe(false);
  await expect(wal.write('seal', FIELDS)).rejects.toBe(wal.dead);
});

test('repeated file failures stop the log', () => {
  const { wal, thread, told } = setUp();
  for (let sequence = 1; sequence <= 30 && wal.dead === undefined; sequence++)
    thread.say({ kind: 'failed', code: 'EIO', detail: `${sequence}`, sequence });
  expect(wal.dead).toBeDefined();
  expect(told.at(-1)).toBe('dead 4');
});

test('writers waiting for capacity are served in order', async () => {
  const { wal, settled, append, thread } = setUp({ ringBytes: 3 * ENTRY_BYTES });
  for (const offset of [0, 1, 2]) append(offset);
  expect([wal.hasRoom(100), wal.hasRoom(0)]).toEqual([false, false]);
  const large = wal.write('seal', FIELDS, Buffer.alloc(100), () => void settled.push('large'));
  await thread.writeAndNotify(entryBytes(0), 1);
  expect(settled).toEqual([]);
  // a small entry would fit, but must queue behind the waiting one
  expect(wal.hasRoom(0)).toBe(true);
  const small = wal.room(0);
  expect(small).toBeDefined();
  await thread.writeAndNotify(2 * ENTRY_BYTES);
  await small;
  expect(wal.position).toBe(START + 4 * ENTRY_BYTES);
  expect(wal.room(0)).toBeUndefined();
  await thread.writeAndNotify(4 * ENTRY_BYTES);
  await large;
  expect(settled).toEqual(['0', '1', '2', 'large']);
});

test('a woken writer whose capacity was taken waits again', async () => {
  const { wal, settled, append, thread, hooks } = setUp({ ringBytes: 2 * ENTRY_BYTES });
  append(0);
  append(1);
  const sealed = wal.write('seal', FIELDS, Buffer.alloc(100), () => void settled.push('seal'));
  // an append in the same turn gets ahead of the woken writers
  hooks.progress = () => {
    hooks.progress = () => {};
    append(2);
  };
  await thread.writeAndNotify(ENTRY_BYTES);
  expect(wal.position).toBe(START + 3 * ENTRY_BYTES);
  await thread.writeAndNotify(3 * ENTRY_BYTES);
  await thread.writeAndNotify(4 * ENTRY_BYTES);
  await sealed;
  expect(settled).toEqual(['0', '1', '2', 'seal']);
});

test('a full disk is reported; after stopWaiting, all waiting entries fail', async () => {
  const { wal, settled, append, thread, told } = setUp({ ringBytes: 2 * ENTRY_BYTES });
  append(0);
  append(1);
  thread.say({ kind: 'full', detail: 'no room' });
  expect([told.at(-1), settled]).toEqual(['full no room', []]);
  wal.retryRoom();
  expect(thread.sent.at(-1)).toEqual({ kind: 'retry' });
  // the first is durable but not yet polled; the last is too large for the ring
  const waiting = wal.room(300);
  thread.write(ENTRY_BYTES);
  await wal.stopWaiting(new StorageError('CLOSED', 'over'));
  expect(settled).toEqual(['0', '1 CLOSED']);
  await expect(waiting).rejects.toMatchObject({ code: 'CLOSED' });
});

test('progress that precedes a full disk does not hide it', async () => {
  const { wal, settled, append, thread } = setUp();
  append(0);
  append(1);
  thread.write(ENTRY_BYTES);
  thread.say({ kind: 'progress' });
  thread.say({ kind: 'full', detail: 'no room' });
  await nextTick();
  wal.retryWithin(2 ** 30);
  expect(thread.sent.at(-1)).toEqual({ kind: 'retry' });
  await wal.stopWaiting(new StorageError('CLOSED', 'over'));
  expect(settled).toEqual(['0', '1 CLOSED']);
});

test('a retry that succeeds before the report of a full disk arrives does not fail the shutdown', async () => {
  const { wal, settled, append, thread } = setUp();
  append(0);
  thread.write(ENTRY_BYTES);
  thread.say({ kind: 'full', detail: 'no room' });
  append(1);
  const stopped = wal.stopWaiting(new StorageError('CLOSED', 'over'));
  await thread.writeAndNotify(2 * ENTRY_BYTES);
  await stopped;
  expect(settled).toEqual(['0', '1']);
});

test('progress made between two polls is seen without a message', async () => {
  const { settled, append, thread, hooks } = setUp();
  append(0);
  append(1);
  hooks.progress = () => {
    hooks.progress = () => {};
    thread.write(2 * ENTRY_BYTES);
  };
  await thread.writeAndNotify(ENTRY_BYTES);
  await nextTick();
  expect(settled).toEqual(['0', '1']);
});

test('close completes when in-flight entries fail', async () => {
  const { wal, append, thread, settled, told } = setUp();
  append(0);
  const closed = wal.close();
  await nextTick();
  thread.say({ kind: 'failed', code: 'EIO', detail: 'gone', sequence: 1 });
  await closed;
  thread.say({ kind: 'stopped' });
  expect(settled).toEqual(['0 IO_ERROR']);
  expect(told.filter((one) => one.startsWith('failed'))).toEqual(['failed EIO gone']);
});

test('after stopWaiting the log continues while there is space, and fails when there is none', async () => {
  const { wal, settled, append, thread } = setUp();
  append(0);
  thread.say({ kind: 'full', detail: 'no room' });
  await thread.writeAndNotify(ENTRY_BYTES);
  append(1);
  append(2);
  const stopped = wal.stopWaiting(new StorageError('CLOSED', 'over')).then(() => settled.push('stopped'));
  expect(settled).toEqual(['0']);
  await thread.writeAndNotify(2 * ENTRY_BYTES);
  expect(settled).toEqual(['0', '1']);
  thread.say({ kind: 'full', detail: 'no room' });
  await stopped;
  expect(settled).toEqual(['0', '1', '2 CLOSED', 'stopped']);
});

test('a new entry is refused after stopWaiting on a full disk', async () => {
  const { wal, append, thread } = setUp();
  append(0);
  thread.say({ kind: 'full', detail: 'no room' });
  await wal.stopWaiting(new StorageError('CLOSED', 'over'));
  await expect(wal.write('create', FIELDS)).rejects.toMatchObject({ code: 'CLOSED' });
  await wal.close();
});

test('writers waiting for capacity can be failed', async () => {
  const { wal, append } = setUp({ ringBytes: ENTRY_BYTES });
  append(0);
  const waiting = wal.room(100);
  wal.failWaiting(new StorageError('FENCED', 'over'));
  await expect(waiting).rejects.toMatchObject({ code: 'FENCED' });
});

test('close waits for in-flight entries, stops the thread, and leaves no timer', async () => {
  const { wal, append, thread, clock, told, settled } = setUp();
  append(0);
  await thread.writeAndNotify(ENTRY_BYTES);
  expect(clock.pending).toBe(1);
  append(1);
  const closed = wal.close();
  await nextTick();
  expect([told.includes('preparer stopped'), thread.stopped]).toEqual([true, false]);
  await thread.writeAndNotify(2 * ENTRY_BYTES);
  await closed;
  expect([settled, thread.stopped, clock.pending]).toEqual([['0', '1'], true, 0]);
});

test('after an idle period, one mark entry is written to show that the last group was durable', async () => {
  const { wal, append, thread, clock, ring } = setUp();
  append(0);
  await thread.writeAndNotify(ENTRY_BYTES);
  await clock.advance(MARK_MS - 1);
  expect(wal.position).toBe(START + ENTRY_BYTES);
  await clock.advance(1);
  expect(wal.position).toBe(START + ENTRY_BYTES + ENTRY_HEADER_BYTES);
  const mark = readEntryHeader(ring.buffer.blocks.bytes, ENTRY_BYTES, START + ENTRY_BYTES, GENERATION);
  expect(mark).toMatchObject({ kind: KIND.mark, number: 0, epoch: 0, offset: 0, bodyBytes: 0 });
  await thread.writeAndNotify(ENTRY_BYTES + ENTRY_HEADER_BYTES);
  await clock.advance(3 * MARK_MS);
  expect([wal.position, clock.pending]).toEqual([START + ENTRY_BYTES + ENTRY_HEADER_BYTES, 0]);
  // Without an idle period no mark is written, because the next group proves that this one was durable.
  append(1);
  await thread.writeAndNotify(2 * ENTRY_BYTES + ENTRY_HEADER_BYTES);
  append(2);
  await clock.advance(MARK_MS);
  expect(wal.position).toBe(START + 3 * ENTRY_BYTES + ENTRY_HEADER_BYTES);
  await thread.writeAndNotify(3 * ENTRY_BYTES + ENTRY_HEADER_BYTES);
  await clock.advance(MARK_MS);
  expect(wal.position).toBe(START + 3 * ENTRY_BYTES + 2 * ENTRY_HEADER_BYTES);
});

test('the thread is granted a current and a next file, as far as the file limit allows', async () => {
  const { wal, append, thread, made, files } = setUp({ limit: 3 });
  expect([thread.files, made.count]).toEqual([[1], 0]);
  append(0);
  await thread.writeAndNotify(ENTRY_BYTES, 1, FILE_BYTES / 16 - 1);
  expect(made.count).toBe(0);
  append(1);
  await thread.writeAndNotify(2 * ENTRY_BYTES, 1, FILE_BYTES / 16);
  expect(made.count).toBe(1);
  made.finish();
  await nextTick();
  expect(thread.files).toEqual([1, 2]);
  append(2);
  await thread.writeAndNotify(3 * ENTRY_BYTES, 1, FILE_BYTES / 2);
  // no further file until the log advances to the next
  expect(made.count).toBe(1);
  append(3);
  thread.say({ kind: 'left', sequence: 1, zeroedBytes: FILE_BYTES });
  await thread.writeAndNotify(4 * ENTRY_BYTES, 2, 4096);
  expect(thread.granted).toEqual([2]);
  expect(made.count).toBe(2);
  made.finish();
  await nextTick();
  expect(thread.files).toEqual([1, 2, 3]);
  await files.release(2);
  wal.filesReleased();
  expect(thread.files).toEqual([1, 2, 3]);
  append(4);
  thread.say({ kind: 'left', sequence: 2, zeroedBytes: FILE_BYTES });
  await thread.writeAndNotify(5 * ENTRY_BYTES, 3, 4096);
  // the first file is reused
  wal.filesReleased();
  expect(thread.sent.findLast((message) => message.kind === 'file')).toEqual({
    kind: 'file',
    file: { path: 'wal/000000.wal', sequence: 4, zeroedBytes: FILE_BYTES },
  });
});

test('an empty file is granted if preparation fails, and preparation is not retried immediately', async () => {
  const { wal, append, thread, made } = setUp({ limit: 3, prepares: false });
  append(0);
  await thread.writeAndNotify(ENTRY_BYTES, 1, FILE_BYTES / 2);
  expect(made.count).toBe(1);
  made.finish();
  await nextTick();
  expect(thread.files).toEqual([1, 2]);
  thread.say({ kind: 'left', sequence: 1, zeroedBytes: 0 });
  append(1);
  await thread.writeAndNotify(2 * ENTRY_BYTES, 2, FILE_BYTES / 2);
  expect(made.count).toBe(2);
  made.finish();
  await nextTick();
  expect(thread.files).toEqual([1, 2, 3]);
  append(2);
  await thread.writeAndNotify(3 * ENTRY_BYTES, 3, FILE_BYTES / 2);
  expect(made.count).toBe(2);
  wal.filesReleased();
  expect(thread.files).toEqual([1, 2, 3]);
});
