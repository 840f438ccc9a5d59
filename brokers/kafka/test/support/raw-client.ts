import { connect, type Socket } from 'node:net';
import { CoreClient, type Message } from './core-client.ts';

/** Used only to encode request frames. */
const encoder = new CoreClient();

/** A socket that sends request frames and buffers responses until `frame` is called. */
export class RawClient {
  readonly socket: Socket;
  readonly closed: Promise<void>;
  #received: Buffer[] = [];
  #wake: (() => void) | undefined;

  constructor(socket: Socket) {
    this.socket = socket;
    this.closed = new Promise((resolve) => socket.once('close', () => resolve()));
    socket.on('error', () => {});
    socket.on('data', (chunk) => {
      this.#received.push(chunk);
      this.#wake?.();
    });
    void this.closed.then(() => this.#wake?.());
  }

  static async connect(port: number): Promise<RawClient> {
    const socket = connect({ host: '127.0.0.1', port });
    await new Promise<void>((resolve, reject) => {
      socket.once('connect', () => resolve());
      socket.once('error', reject);
    });
    return new RawClient(socket);
  }

  send(apiKey: number, version: number, message: Message): void {
    this.socket.write(this.encode(apiKey, version, message));
  }

  encode(apiKey: number, version: number, message: Message): Buffer {
    return encoder.frame(apiKey, version, message);
  }

  /** Waits for the next complete frame, including its size prefix. */
  async frame(): Promise<Buffer> {
    for (;;) {
      const bytes = Buffer.concat(this.#received);
      const length = bytes.length < 4 ? Number.POSITIVE_INFINITY : 4 + bytes.readInt32BE();
      if (bytes.length >= length) {
        this.#received = [bytes.subarray(length)];
        return bytes.subarray(0, length);
      }
      if (this.socket.destroyed) throw new Error('the connection is closed');
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  close(): void {
    this.socket.destroy();
  }
}
