import type { SyncFileSystem } from '@robustmq/core/internal/runtime';
import { CONTROL, type FromWorker, type ToWorker, type WorkerStart } from '../src/wal/channel.ts';
import { GroupWriter, NoSpaceError } from '../src/wal/group-writer.ts';
import type { Ring } from '../src/wal/ring.ts';

/**
 * A threadless replacement for the log's worker, for mutation testing (`npm test -- stryker-engine`). It writes the
 * same files through the same `GroupWriter` on the main thread, so that an engine starts in a few milliseconds. The
 * real worker has its own tests.
 */
export class WalWorker {
  readonly #ring: Ring;
  readonly #control: Int32Array<SharedArrayBuffer>;
  readonly #ended: Promise<void>;
  #listener: (message: FromWorker) => void = () => {};
  #inbox: ToWorker[] = [];
  #granted: number[] = [];
  #published = 0;
  #waitsForMessage = false;
  #failed = false;
  #running = true;

  constructor(ring: Ring, start: Omit<WorkerStart, 'buffer' | 'control'>) {
    this.#ring = ring;
    this.#control = new Int32Array(ring.control);
    this.#ended = this.#run({ ...start, buffer: ring.buffer.blocks.shared, control: ring.control });
  }

  listen(listener: (message: FromWorker) => void): void {
    this.#listener = listener;
  }

  get grantsOut(): number {
    return this.#granted.length;
  }

  send(message: ToWorker): void {
    if (message.kind === 'file') this.#granted.push(message.file.sequence);
    this.#inbox.push(message);
    this.#ring.mailSent();
  }

  entered(sequence: number): void {
    this.#granted = this.#granted.filter((granted) => granted >= sequence);
  }

  async stop(): Promise<void> {
    this.send({ kind: 'stop' });
    await this.#ended;
  }

  async #run(start: WorkerStart): Promise<void> {
    const module = await loadFileSystem(start.fs.module);
    const writer = new GroupWriter(await module.createSyncFileSystem(start.fs.options), start);
    while (this.#running) {
      const wake = Atomics.load(this.#control, CONTROL.wake);
      this.#readInbox(writer);
      const ready = Atomics.load(this.#control, CONTROL.published);
      if (this.#running && ready !== this.#published && !this.#waitsForMessage && !this.#failed)
        this.#commit(writer, ready);
      else if (this.#running) await this.#sleep(wake);
    }
    writer.close();
  }

  async #sleep(wake: number): Promise<void> {
    Atomics.store(this.#control, CONTROL.sleeping, 1);
    const woken = asyncAtomics.waitAsync(this.#control, CONTROL.wake, wake);
    await woken.value;
    Atomics.store(this.#control, CONTROL.sleeping, 0);
  }

  #commit(writer: GroupWriter, ready: number): void {
    const bytes = (ready - this.#published) | 0;
    try {
      try {
        writer.ensureSpace(bytes);
      } finally {
        const left = writer.takeCompleted();
        if (left !== undefined) this.#post({ kind: 'left', ...left });
      }
      writer.write(bytes);
      this.#published = ready;
      this.#progress(writer);
    } catch (error) {
      if (error instanceof NoSpaceError) {
        this.#waitsForMessage = true;
        if (error.detail !== undefined) this.#post({ kind: 'full', detail: error.detail });
        return;
      }
      this.#failed = true;
      const { code, message } = error as { code?: string; message: string };
      this.#post({ kind: 'failed', code: code ?? 'EIO', detail: message, sequence: writer.sequence });
      writer.abandonFile();
    }
  }

  #readInbox(writer: GroupWriter): void {
    for (const message of this.#inbox.splice(0)) {
      this.#waitsForMessage = false;
      if (message.kind === 'file') writer.grant(message.file);
      else if (message.kind === 'leave') writer.leave(message.sequence);
      else if (message.kind === 'stop') this.#running = false;
      else if (message.kind === 'resume') {
        this.#failed = false;
        this.#published = message.published;
        writer.resume(message.position, message.address);
      }
    }
  }

  #progress(writer: GroupWriter): void {
    Atomics.add(this.#control, CONTROL.turn, 1);
    Atomics.store(this.#control, CONTROL.durable, this.#published);
    Atomics.store(this.#control, CONTROL.sequence, writer.sequence);
    Atomics.store(this.#control, CONTROL.offset, writer.offset);
    Atomics.add(this.#control, CONTROL.turn, 1);
    if (Atomics.exchange(this.#control, CONTROL.told, 1) === 0) this.#post({ kind: 'progress' });
  }

  /** Delivers the message in a later event loop turn, like a message between threads. */
  #post(message: FromWorker): void {
    setImmediate(() => {
      if (message.kind === 'left') this.#granted = this.#granted.filter((sequence) => sequence > message.sequence);
      else if (message.kind === 'failed') this.#granted = [];
      this.#listener(message);
    });
  }
}

interface FileSystemModule {
  createSyncFileSystem(options: unknown): SyncFileSystem | Promise<SyncFileSystem>;
}

const modules = new Map<string, Promise<FileSystemModule>>();

/** Imports a module only once: under vitest each import takes real time, during which a virtual clock runs on. */
export function loadFileSystem(url: string): Promise<FileSystemModule> {
  const module = modules.get(url) ?? import(url);
  modules.set(url, module);
  return module;
}

/** The non-blocking form of `Atomics.wait`. Node has it, but the configured TypeScript lib does not declare it. */
const asyncAtomics = Atomics as unknown as {
  waitAsync(ints: Int32Array, index: number, value: number): { readonly value: string | Promise<string> };
};
