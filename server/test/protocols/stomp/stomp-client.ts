import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { Client, type IMessage, type StompHeaders } from '@stomp/stompjs';
import { onTestFinished } from 'vitest';

export const ROOT = join(import.meta.dirname, '../../../..');
export const EXAMPLE = join(ROOT, 'examples/robust-broker-stomp');

/** stomp.js over TCP or TLS. Calls wait for their receipt, and reject with the message of an ERROR frame. */
export class StompClient {
  readonly socket: Socket;
  readonly client: Client;
  readonly messages: IMessage[] = [];
  /** Resolves with the broker's reason when the socket has closed. */
  readonly closed: Promise<string>;
  #receipts = 0;

  constructor(to: number | Socket) {
    const socket = typeof to === 'number' ? connect({ port: to, host: '127.0.0.1', noDelay: true }) : to;
    const webSocket = { readyState: 1, send: (data) => socket.write(Buffer.from(data)), close: () => socket.end() };
    let reason = 'closed';
    this.socket = socket;
    this.client = new Client({
      reconnectDelay: 0,
      webSocketFactory: () => webSocket,
      onStompError: ({ headers }) => {
        reason = headers.message;
      },
    });
    socket.on('data', (chunk) => webSocket.onmessage({ data: Uint8Array.from(chunk).buffer }));
    this.closed = new Promise((resolve) => socket.on('error', () => {}).on('close', () => resolve(reason)));
    onTestFinished(() => void socket.destroy());
  }

  get bodies(): string[] {
    return this.messages.map(({ body }) => body);
  }

  async login(connectHeaders: StompHeaders = {}): Promise<this> {
    await this.#until((onConnect) => {
      this.client.configure({ connectHeaders, onConnect });
      this.client.activate();
    });
    return this;
  }

  send(topic: string, body: string, headers: StompHeaders = {}): Promise<void> {
    return this.confirmed((receipt) =>
      this.client.publish({ destination: `/topic/${topic}`, body, headers: { ...headers, receipt } }),
    );
  }

  subscribe(topic: string, headers: StompHeaders = {}): Promise<void> {
    return this.confirmed((receipt) =>
      this.client.subscribe(`/topic/${topic}`, (message) => this.messages.push(message), { ...headers, receipt }),
    );
  }

  confirmed(send: (receipt: string) => void): Promise<void> {
    const receipt = `${this.#receipts++}`;
    return this.#until((done) => {
      this.client.watchForReceipt(receipt, done);
      send(receipt);
    });
  }

  #until(start: (done: () => void) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      void this.closed.then((reason) => reject(new Error(reason)));
      start(() => resolve());
    });
  }
}
