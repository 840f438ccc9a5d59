import type { ChildProcess } from 'node:child_process';
import { Socket } from 'node:net';
import type { Reply, Request, Results } from './messages.ts';
import { removeDirectory } from './remove-directory.ts';
import { spawnChild } from './spawn-child.ts';

/** This much of the end of the node's log is kept, to explain an unexpected exit. */
const MAX_LOG_CHARS = 8192;

interface Call {
  resolve(value: unknown): void;
  reject(error: Error): void;
}

/** The test's handle on the broker's process. It uses no timers, because tests may fake them. */
export class BrokerProcess {
  readonly #child: ChildProcess = spawnChild();
  readonly #calls: Call[] = [];
  readonly #closed: Promise<void>;
  #directory: string | undefined;
  #log = '';
  /** Why the process no longer answers. */
  #ended: string | undefined;

  constructor() {
    const child = this.#child;
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.#log = (this.#log + text).slice(-MAX_LOG_CHARS);
    });
    // Replies are parsed here, because Jest's strict matchers reject objects that were created outside its sandbox.
    child.on('message', (text: string) => this.#receive(JSON.parse(text)));
    child.on('error', ({ message }) => {
      this.#log += message;
    });
    this.#closed = new Promise((resolve) => {
      child.once('close', (code, signal) => {
        this.#ended ??= `The broker's process exited unexpectedly (${signal ?? code}).\n${this.#log}`.trimEnd();
        this.#removeData();
        for (const call of this.#calls.splice(0)) call.reject(new Error(this.#ended));
        resolve();
      });
    });
  }

  call<R extends Request>(request: R): Promise<Results[R['type']]> {
    return new Promise((resolve, reject) => {
      if (this.#ended !== undefined) throw new Error(this.#ended);
      // if the channel is broken, `close` rejects the call
      this.#child.send(request, () => {});
      this.#calls.push({ resolve, reject });
      this.#setHandles('ref');
    });
  }

  async stop(): Promise<void> {
    this.#ended ??= 'The broker has been stopped. Call startBroker for a new one.';
    this.#setHandles('ref');
    this.#child.kill('SIGKILL');
    // the test process may exit without waiting for `close`
    this.#removeData();
    await this.#closed;
  }

  #receive(reply: Reply): void {
    if (reply.type === 'directory') {
      this.#directory = reply.path;
      return;
    }
    const call = this.#calls.shift();
    if (reply.type === 'result') call?.resolve(reply.value);
    else call?.reject(Object.assign(new Error(reply.message), { code: reply.code }));
    // a broker that a test forgot to stop must not keep the test process alive
    if (this.#calls.length === 0 && this.#ended === undefined) this.#setHandles('unref');
  }

  #setHandles(state: 'ref' | 'unref'): void {
    const child = this.#child;
    child[state]();
    child.channel?.[state]();
    if (child.stderr instanceof Socket && !child.stderr.destroyed) child.stderr[state]();
  }

  #removeData(): void {
    if (this.#directory !== undefined) removeDirectory(this.#directory);
  }
}
