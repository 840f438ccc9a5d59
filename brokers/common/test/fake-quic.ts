/** A stand-in for the QUIC library, so that the code around it is tested without installing it. */
import { EventEmitter } from 'node:events';
import { Duplex } from 'node:stream';

export class FakeStream extends Duplex {
  readonly id: number;
  /** What the server has written. */
  sent: Buffer = Buffer.alloc(0);
  /** While set, writes do not complete. */
  isBlocked = false;
  #pending: (() => void) | undefined;

  constructor(id: number) {
    super();
    this.id = id;
  }

  unblock(): void {
    this.isBlocked = false;
    this.#pending?.();
  }

  override _read(): void {}

  override _write(chunk: Buffer, _: unknown, done: () => void): void {
    this.sent = Buffer.concat([this.sent, chunk]);
    if (this.isBlocked) this.#pending = done;
    else done();
  }
}

export class FakeSession extends EventEmitter {
  readonly remoteAddress = '127.0.0.1';
  readonly remotePort = 1;
  closedWith: string | undefined;
  chain = [];

  close(_: number, reason: string): void {
    this.closedWith = reason;
    queueMicrotask(() => this.emit('close'));
  }

  getPeerCertificateChain() {
    return this.chain;
  }

  _getOrCreateStream(): void {}
}

export class FakeServer extends EventEmitter {
  readonly _sessions = new Map<number, FakeSession>();

  async listen(port: number) {
    return { port };
  }

  async close(): Promise<void> {}

  _onNewSession({ connHandle }): void {
    this._sessions.set(connHandle, new FakeSession());
  }

  beginHandshake(): FakeSession {
    const connHandle = this._sessions.size;
    this._onNewSession({ connHandle });
    return this._sessions.get(connHandle);
  }
}
