import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import type { FromWorker, ToWorker, WorkerStart } from './channel.ts';
import type { Ring } from './ring.ts';

/** The main thread's handle to the WAL worker thread. */
export class WalWorker {
  readonly #worker: Worker;
  readonly #port: MessagePort;
  readonly #ring: Ring;
  readonly #exited: Promise<void>;
  #listener: (message: FromWorker) => void = () => {};
  #stopping = false;
  #entered = 0;
  #granted: number[] = [];

  constructor(ring: Ring, start: Omit<WorkerStart, 'buffer' | 'control'>) {
    const { port1, port2 } = new MessageChannel();
    this.#ring = ring;
    this.#port = port1;
    this.#worker = new Worker(
      new URL(import.meta.url.endsWith('.ts') ? './worker.ts' : './worker.js', import.meta.url),
      {
        name: 'robustmq-wal',
        workerData: { ...start, buffer: ring.buffer.blocks.shared, control: ring.control, port: port2 },
        transferList: [port2],
        // do not inherit the main thread's flags, such as those of a test runner or debugger
        execArgv: [],
      },
    );
    this.#exited = new Promise((resolve) => this.#worker.once('exit', () => resolve()));
    this.#port.on('message', (message: FromWorker) => this.#onMessage(message));
    this.#worker.on('error', (error: Error) => this.#onDied(error));
    this.#worker.once('exit', () => this.#onDied(new Error('the thread ended')));
  }

  listen(listener: (message: FromWorker) => void): void {
    this.#listener = listener;
  }

  /** Number of granted files, including the one in use. */
  get grantsOut(): number {
    return this.#granted.length;
  }

  send(message: ToWorker): void {
    if (message.kind === 'file') this.#granted.push(message.file.sequence);
    this.#port.postMessage(message);
    this.#ring.mailSent();
  }

  /** Records that the worker now writes to this file. */
  entered(sequence: number): void {
    this.#entered = sequence;
    this.#granted = this.#granted.filter((granted) => granted >= sequence);
  }

  async stop(): Promise<void> {
    if (!this.#stopping) {
      this.#stopping = true;
      this.send({ kind: 'stop' });
    }
    await this.#exited;
    this.#port.close();
  }

  #onMessage(message: FromWorker): void {
    if (message.kind === 'left') this.#granted = this.#granted.filter((sequence) => sequence > message.sequence);
    else if (message.kind === 'failed') this.#granted = [];
    this.#listener(message);
  }

  /** The worker died, which is a bug. Nothing more will be written, so waiters must be failed. */
  #onDied(error: Error): void {
    if (this.#stopping) return;
    this.#stopping = true;
    this.#listener({ kind: 'failed', code: 'THREAD', detail: error.message, sequence: this.#entered });
  }
}
