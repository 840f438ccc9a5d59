import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { CONTROL, CONTROL_INTS, type FromWorker, type ToWorker } from '../src/wal/channel.ts';
import { readGroupHeader } from '../src/wal/frames.ts';
import { newBuffer } from './buffers.ts';
import { errorWithCode, ScriptedDisk } from './scripted-disk.ts';

/** Runs the worker's code on this thread with mocked inputs. Each time it sleeps, the next step of the script runs. */
const thread = vi.hoisted(() => ({
  data: {} as unknown,
  letters: [] as unknown[],
}));

vi.mock('node:worker_threads', async (original) => ({
  ...(await original<typeof import('node:worker_threads')>()),
  get workerData() {
    return thread.data;
  },
  receiveMessageOnPort: () => {
    const message = thread.letters.shift();
    return message === undefined ? undefined : { message };
  },
}));

const FILE_BYTES = 8192;

class Script {
  readonly disk = new ScriptedDisk();
  readonly control = new Int32Array(new SharedArrayBuffer(4 * CONTROL_INTS));
  readonly posted: FromWorker[] = [];
  closed = false;
  published = 0;

  send(...messages: readonly ToWorker[]): void {
    thread.letters.push(...messages);
    Atomics.add(this.control, CONTROL.mail, 1);
  }

  file(path: string, sequence: number): ToWorker {
    return { kind: 'file', file: { path, sequence, zeroedBytes: 0 } };
  }

  publish(bytes: number): void {
    this.published += bytes;
    Atomics.store(this.control, CONTROL.published, this.published);
  }

  /** Does one step each time the thread sleeps, then stops it. */
  async run(...steps: readonly (() => void)[]): Promise<void> {
    const left = [...steps, () => this.send({ kind: 'stop' })];
    vi.spyOn(Atomics, 'wait').mockImplementation(() => {
      const step = left.shift();
      if (step === undefined) throw new Error('the worker went to sleep after the last step and would never wake');
      step();
      return 'ok';
    });
    thread.data = {
      buffer: newBuffer(4096, 1).blocks.shared,
      control: this.control.buffer,
      fs: { module: new URL('./scripted-disk.ts', import.meta.url).href, options: this.disk },
      dir: 'wal',
      fileBytes: FILE_BYTES,
      generation: 1,
      position: 0,
      port: {
        postMessage: (message: FromWorker) => void this.posted.push(message),
        close: () => {
          this.closed = true;
        },
      },
    };
    vi.resetModules();
    await import('../src/wal/worker.ts');
  }

  durable(): number {
    return Atomics.load(this.control, CONTROL.durable);
  }
}

let script: Script;
beforeEach(() => {
  script = new Script();
});
afterEach(() => {
  vi.restoreAllMocks();
  thread.letters.length = 0;
});

test('published data is written as one group, and the counters are updated', async () => {
  script.send(script.file('a', 7));
  await script.run(
    () => script.publish(100),
    () => {
      expect(script.durable()).toBe(100);
      expect(Atomics.load(script.control, CONTROL.sequence)).toBe(7);
      expect(Atomics.load(script.control, CONTROL.offset)).toBe(4096);
      expect(Atomics.load(script.control, CONTROL.turn)).toBe(2);
      script.publish(50);
    },
    () => expect(script.durable()).toBe(150),
  );
  expect(script.posted).toEqual([{ kind: 'progress' }, { kind: 'stopped' }]);
  expect(readGroupHeader(script.disk.files.get('a') ?? Buffer.alloc(0), 4096)).toMatchObject({ start: 100, bytes: 50 });
});

test('at most one progress message is pending at a time', async () => {
  script.send(script.file('a', 1));
  await script.run(
    () => script.publish(10),
    () => {
      Atomics.store(script.control, CONTROL.told, 0);
      script.publish(10);
    },
  );
  expect(script.posted).toEqual([{ kind: 'progress' }, { kind: 'progress' }, { kind: 'stopped' }]);
  expect(script.closed).toBe(true);
  expect(script.disk.calls.at(-1)).toBe('close a');
});

test('without a file the worker waits silently for one', async () => {
  script.publish(10);
  await script.run(
    () => {
      expect(script.durable()).toBe(0);
      script.publish(10);
    },
    () => {
      expect(script.durable()).toBe(0);
      script.send(script.file('a', 1));
    },
    () => expect(script.durable()).toBe(20),
  );
  expect(script.posted).toEqual([{ kind: 'progress' }, { kind: 'stopped' }]);
});

test('on a full disk the worker reports the reason, and retries only when told to', async () => {
  script.send(script.file('a', 1));
  script.disk.fault = (call) => (call === 'write' ? errorWithCode('ENOSPC') : undefined);
  await script.run(
    () => script.publish(10),
    () => {
      expect(script.posted).toEqual([{ kind: 'full', detail: 'it said ENOSPC' }]);
      script.publish(10);
    },
    () => {
      expect(script.posted.length).toBe(1);
      script.disk.fault = () => undefined;
      script.send({ kind: 'retry' });
    },
    () => expect(script.durable()).toBe(20),
  );
  expect(readGroupHeader(script.disk.files.get('a') ?? Buffer.alloc(0), 0)).toMatchObject({ start: 0, bytes: 20 });
});

test('after a failed write the worker writes nothing until told where to resume, and then uses a new file', async () => {
  script.send(script.file('a', 1), script.file('b', 2));
  await script.run(
    () => script.publish(10),
    () => {
      script.disk.fault = (call) => (call === 'write' ? errorWithCode('EIO') : undefined);
      script.publish(10);
    },
    () => {
      expect(script.posted.at(-1)).toEqual({ kind: 'failed', code: 'EIO', detail: 'it said EIO', sequence: 1 });
      expect(script.disk.calls.at(-1)).toBe('close a');
      script.disk.fault = () => undefined;
      script.publish(10);
    },
    () => {
      expect(script.durable()).toBe(10);
      // a file that was granted before the main thread knew of the failure
      script.send(script.file('b', 2));
      script.send({ kind: 'resume', position: 500, published: 30, address: 30 }, script.file('c', 3));
    },
    () => {
      expect(script.durable()).toBe(10);
      script.publish(5);
    },
    () => expect(script.durable()).toBe(35),
  );
  expect(readGroupHeader(script.disk.files.get('c') ?? Buffer.alloc(0), 0)).toMatchObject({
    start: 500,
    previousEnd: 10,
    bytes: 5,
  });
  expect(script.disk.files.has('b')).toBe(false);
});

test('a failure without a code is reported as EIO', async () => {
  script.send(script.file('a', 1));
  script.disk.fault = (call) => (call.startsWith('open') ? new Error('odd') : undefined);
  await script.run(() => script.publish(10));
  expect(script.posted[0]).toEqual({ kind: 'failed', code: 'EIO', detail: 'odd', sequence: 0 });
});

test('the worker reports that it left a full file even if the write to the next file fails', async () => {
  script.send(script.file('a', 1), script.file('b', 2));
  await script.run(
    () => script.publish(3000),
    () => script.publish(3000),
    () => {
      script.disk.fault = (call, path) => (call === 'write' && path === 'b' ? errorWithCode('EIO') : undefined);
      script.publish(3000);
    },
  );
  expect(script.posted).toEqual([
    { kind: 'progress' },
    { kind: 'left', sequence: 1, zeroedBytes: FILE_BYTES },
    { kind: 'failed', code: 'EIO', detail: 'it said EIO', sequence: 2 },
    { kind: 'stopped' },
  ]);
});

test('data published while the worker is going to sleep is not missed', async () => {
  // selects the one overload used here
  const store = Atomics.store as (ints: Int32Array, index: number, value: number) => number;
  let late = true;
  vi.spyOn(Atomics, 'store').mockImplementation(((ints: Int32Array, index: number, value: number): number => {
    const stored = store(ints, index, value);
    if (late && index === CONTROL.sleeping && value === 1) {
      late = false;
      script.publish(10);
    }
    return stored;
  }) as never);
  script.send(script.file('a', 1));
  await script.run(() => expect(script.durable()).toBe(10));
  expect(late).toBe(false);
});

test('a message sent while the worker is going to sleep is not missed', async () => {
  const load = Atomics.load as (ints: Int32Array, index: number) => number; // selects the one overload used here
  let late = true;
  const loadLate = (ints: Int32Array, index: number): number => {
    // The message arrives between the worker's last check for published data and its check for messages.
    if (late && index === CONTROL.mail && load(ints, CONTROL.sleeping) === 1) {
      late = false;
      script.send(script.file('a', 1));
      script.publish(10);
    }
    return load(ints, index);
  };
  vi.spyOn(Atomics, 'load').mockImplementation(loadLate as never);
  await script.run(() => expect(script.durable()).toBe(10));
  expect(late).toBe(false);
});
