import { generateKeySync } from 'node:crypto';
import type { Socket } from 'node:net';
import { extname } from 'node:path';
import type { TlsOptions } from 'node:tls';
import { Worker } from 'node:worker_threads';
import { systemClock, type Timer } from '@robustmq/core';
import { spareThreads } from '@robustmq/core/internal/runtime';
import type { Address } from '../endpoint.ts';
import { type Greeter, type Greeting, HEALTH_CHECK } from '../greeting.ts';
import { FRAME, RelayLink } from './relay-link.ts';
import { ThreadSocket } from './thread-socket.ts';
import type { FromThread, ToThread } from './tls-worker.ts';

/** Another thread starts when each has this many connections. */
const BUSY_CONNECTIONS = 4;
const IDLE_MS = 300_000;
const TICKET_KEY_BITS = 384;

interface Waiting {
  readonly stream: ThreadSocket;
  resolve(greeting: Greeting): void;
  reject(error: Error): void;
  onSource(source: Address): void;
}

/** The threads of the process, which all listeners share. */
const threads = new Set<TlsThread>();
let lastListener = 0;

/** The threads need spare cores, and Node 26.6 to move sockets to them. */
export function hasTlsThreads(): boolean {
  return spareThreads() > 0 && !/^26\.[0-5]\./.test(process.versions.node);
}

/**
 * Runs one listener's TLS connections on other threads: their sockets, PROXY headers, handshakes and encryption. The
 * event loop gets the plain bytes.
 */
export class TlsThreads implements Greeter {
  readonly standIn = (): ThreadSocket => new ThreadSocket();
  readonly #id = ++lastListener;
  readonly #proxyProtocol: boolean;
  #tls: TlsOptions;
  /** The threads that have the current certificates. */
  #informed = new WeakSet<TlsThread>();

  constructor(tls: TlsOptions, proxyProtocol: boolean) {
    this.#tls = withTicketKeys(tls);
    this.#proxyProtocol = proxyProtocol;
  }

  use(tls: TlsOptions): void {
    this.#tls = withTicketKeys(tls);
    this.#informed = new WeakSet();
  }

  /** The socket, from which nothing has been read, leaves this thread. */
  greet(socket: Socket, stream: ThreadSocket, onSource: Waiting['onSource']): Promise<Greeting> {
    const thread = leastBusy();
    if (!this.#informed.has(thread)) thread.post({ listener: this.#id, tls: this.#tls });
    this.#informed.add(thread);
    return new Promise((resolve, reject) =>
      thread.serve(this.#id, this.#proxyProtocol, socket, { stream, resolve, reject, onSource }),
    );
  }

  stop(): void {
    for (const thread of threads) thread.post({ listener: this.#id, tls: undefined });
  }
}

/** A client can resume its session on any thread. */
function withTicketKeys(tls: TlsOptions): TlsOptions {
  return { ...tls, ticketKeys: generateKeySync('hmac', { length: TICKET_KEY_BITS }).export() };
}

function leastBusy(): TlsThread {
  const [least] = [...threads].sort((a, b) => a.connections - b.connections);
  const isEnough = least !== undefined && (least.connections < BUSY_CONNECTIONS || threads.size >= spareThreads());
  return isEnough ? least : new TlsThread();
}

/** It ends after a while without connections. If it fails, its connections end. */
class TlsThread {
  readonly #worker = new Worker(new URL(`tls-worker${extname(import.meta.url)}`, import.meta.url), {
    name: 'robustmq-tls',
    // do not inherit the main thread's flags, such as a test runner's or a debugger's
    execArgv: [],
    resourceLimits: { maxYoungGenerationSizeMb: 12 },
  });
  readonly #link = new RelayLink((pages, transfer) => this.post(pages, transfer));
  readonly #waiting = new Map<number, Waiting>();
  #idle: Timer | undefined;
  #lastId = 0;

  constructor() {
    threads.add(this);
    this.#worker
      .on('message', (message: FromThread) => this.#onMessage(message))
      .on('error', (error: Error) => this.#end(error))
      .on('exit', (code) => this.#end(new Error(`it exited with code ${code}`)));
  }

  get connections(): number {
    return this.#link.ends.size;
  }

  post(message: ToThread, transfer?: readonly object[]): void {
    // Node's types do not list sockets
    this.#worker.postMessage(message, transfer as ArrayBuffer[]);
  }

  serve(listener: number, proxyProtocol: boolean, socket: Socket, waiting: Waiting): void {
    do this.#lastId = (this.#lastId + 1) >>> 0;
    while (this.#link.ends.has(this.#lastId));
    const id = this.#lastId;
    this.post({ listener, id, socket, proxyProtocol }, [socket]);
    waiting.stream.attach(this.#link, id);
    this.#waiting.set(id, waiting);
    this.#worker.ref();
    this.#idle?.cancel();
  }

  #onMessage(message: FromThread): void {
    if ('page' in message) {
      this.#link.receive(message);
      if (this.connections > 0) return;
      this.#worker.unref();
      this.#idle?.cancel();
      this.#idle = systemClock.timer(IDLE_MS, () => this.#end(new Error('it was idle')));
      return;
    }
    const waiting = this.#waiting.get(message.id);
    this.#waiting.delete(message.id);
    if (message.source !== undefined) waiting?.onSource(message.source);
    if ('greeting' in message) waiting?.resolve({ ...message.greeting, stream: waiting.stream });
    else waiting?.reject(message.why === undefined ? HEALTH_CHECK : new Error(message.why));
  }

  #end(cause: Error): void {
    if (!threads.delete(this)) return;
    this.#idle?.cancel();
    void this.#worker.terminate();
    const error = new Error(`its TLS thread has failed: ${cause.message}`, { cause });
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
    for (const end of this.#link.ends.values()) end.signalled(FRAME.closed, 0);
  }
}
