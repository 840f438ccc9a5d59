import { EventEmitter, once } from 'node:events';
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { afterEach, expect, test, vi } from 'vitest';
import { CONTROL, type FromWorker, type ToWorker } from '../src/wal/channel.ts';
import { WalWorker } from '../src/wal/wal-worker.ts';
import { newRing } from './buffers.ts';

/** The mock threads that were started. None of them runs; the test sends their messages. */
const threads = vi.hoisted(() => [] as MockThread[]);

interface MockThread extends EventEmitter {
  readonly url: URL;
  readonly options: { readonly workerData: Record<string, unknown>; readonly [other: string]: unknown };
}

vi.mock('node:worker_threads', async (original) => ({
  ...(await original<typeof import('node:worker_threads')>()),
  Worker: class extends EventEmitter {
    readonly url: URL;
    readonly options: MockThread['options'];

    constructor(url: URL, options: MockThread['options']) {
      super();
      this.url = url;
      this.options = options;
      threads.push(this);
    }
  },
}));

const START = { fs: { module: 'm', options: 1 }, dir: 'wal', fileBytes: 8192, generation: 3, position: 40 };
const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

function setUp() {
  const ring = newRing(1000);
  const worker = new WalWorker(ring, START);
  const thread = threads.at(-1);
  if (thread === undefined) throw new Error('no thread was started');
  const port = thread.options.workerData.port as MessagePort; // the port comes from a MessageChannel
  const heard: FromWorker[] = [];
  let onMessage = (): void => {};
  worker.listen((message) => {
    heard.push(message);
    onMessage();
  });
  const say = (message: FromWorker): Promise<void> => {
    const arrived = new Promise<void>((resolve) => {
      onMessage = resolve;
    });
    port.postMessage(message);
    return arrived;
  };
  const grant = (sequence: number): void =>
    worker.send({ kind: 'file', file: { path: 'x', sequence, zeroedBytes: 0 } });
  const sent = (): ToWorker[] => {
    const all: ToWorker[] = [];
    for (let got = receiveMessageOnPort(port); got !== undefined; got = receiveMessageOnPort(port))
      all.push(got.message);
    return all;
  };
  const mail = (): number => Atomics.load(new Int32Array(ring.control), CONTROL.mail);
  return { ring, worker, thread, port, heard, say, grant, sent, mail };
}

afterEach(() => {
  // the port comes from a MessageChannel
  for (const thread of threads.splice(0)) (thread.options.workerData.port as MessagePort).close();
});

test('the thread gets the shared memory, its end of the channel, and no flags', () => {
  const { ring, thread, port } = setUp();
  expect(thread.url.pathname).toMatch(/\/wal\/worker\.ts$/);
  expect(thread.options.workerData).toEqual({
    ...START,
    buffer: ring.buffer.blocks.shared,
    control: ring.control,
    port,
  });
  expect(thread.options).toMatchObject({ transferList: [port], execArgv: [] });
});

test('messages arrive in order, and each increments the mail counter', () => {
  const { worker, grant, sent, mail } = setUp();
  grant(1);
  worker.send({ kind: 'retry' });
  expect(mail()).toBe(2);
  expect(sent().map(({ kind }) => kind)).toEqual(['file', 'retry']);
});

test('a granted file is outstanding until the thread leaves it, enters a later file, or fails', async () => {
  const { worker, heard, say, grant } = setUp();
  for (const sequence of [1, 2, 3, 4]) grant(sequence);
  worker.send({ kind: 'retry' });
  expect(worker.grantsOut).toBe(4);
  worker.entered(2);
  expect(worker.grantsOut).toBe(3);
  await say({ kind: 'progress' });
  expect(worker.grantsOut).toBe(3);
  await say({ kind: 'left', sequence: 2, zeroedBytes: 8192 });
  expect(worker.grantsOut).toBe(2);
  await say({ kind: 'failed', code: 'EIO', detail: 'x', sequence: 3 });
  expect(worker.grantsOut).toBe(0);
  expect(heard.map(({ kind }) => kind)).toEqual(['progress', 'left', 'failed']);
});

test('an unexpected thread exit is reported once, as a failure of its current file', () => {
  for (const detail of ['odd', 'the thread ended']) {
    const { worker, thread, heard } = setUp();
    worker.entered(7);
    if (detail === 'odd') thread.emit('error', new Error('odd'));
    thread.emit('exit', 1);
    expect(heard).toEqual([{ kind: 'failed', code: 'THREAD', detail, sequence: 7 }]);
  }
});

test('stop notifies the thread once, waits for its exit, and closes the channel', async () => {
  const { worker, thread, heard, port, sent } = setUp();
  let done = 0;
  const stops = [worker.stop(), worker.stop()].map((stop) => stop.then(() => done++));
  await nextTick();
  expect(sent()).toEqual([{ kind: 'stop' }]);
  expect(done).toBe(0);
  const closed = once(port, 'close');
  // errors during shutdown are ignored
  thread.emit('error', new Error('late'));
  thread.emit('exit', 0);
  await Promise.all(stops);
  await closed;
  expect(heard).toEqual([]);
});

test('stop sends nothing to a thread that has already exited', async () => {
  const { worker, thread, sent } = setUp();
  thread.emit('exit', 1);
  await worker.stop();
  expect(sent()).toEqual([]);
});
