import { connect } from 'node:net';
import type { Duplex } from 'node:stream';

/** A raw MQTT connection that sends bytes and receives complete packets. */
export class Wire {
  readonly socket: Duplex;
  readonly #packets: Buffer[] = [];
  #buffered: Buffer = Buffer.alloc(0);
  #closed = false;
  #wake: () => void = () => {};

  /** @param to a local TCP port, or an open stream */
  constructor(to: number | Duplex, allowHalfOpen = false) {
    this.socket = typeof to === 'number' ? connect({ port: to, host: '127.0.0.1', noDelay: true, allowHalfOpen }) : to;
    this.socket.on('data', (chunk) => this.#onData(chunk));
    this.socket.on('error', () => {});
    for (const event of ['end', 'close'])
      this.socket.on(event, () => {
        this.#closed = true;
        this.#wake();
      });
  }

  send(bytes: Uint8Array): void {
    if (!this.socket.destroyed) this.socket.write(bytes);
  }

  /** Returns the next packet, `closed` if the connection has closed, or `silence` on timeout. */
  async next(timeoutMs = 15_000): Promise<Buffer | 'closed' | 'silence'> {
    const until = Date.now() + timeoutMs;
    while (Date.now() < until) {
      const packet = this.#packets.shift();
      if (packet !== undefined) return packet;
      if (this.#closed) return 'closed';
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, until - Date.now());
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
    return 'silence';
  }

  /** Resolves with true when the peer closes the connection, ignoring any packets before that. */
  async closes(timeoutMs = 15_000): Promise<boolean> {
    for (;;) {
      const got = await this.next(timeoutMs);
      if (got === 'closed') return true;
      if (got === 'silence') return false;
    }
  }

  destroy(): void {
    this.socket.destroy();
  }

  #onData(chunk: Buffer): void {
    this.#buffered = this.#buffered.length === 0 ? chunk : Buffer.concat([this.#buffered, chunk]);
    for (let size = sizeOf(this.#buffered); size !== undefined; size = sizeOf(this.#buffered)) {
      this.#packets.push(this.#buffered.subarray(0, size));
      this.#buffered = this.#buffered.subarray(size);
    }
    this.#wake();
  }
}

/** Returns the size of the first packet, if it is complete. */
function sizeOf(bytes: Buffer): number | undefined {
  let length = 0;
  for (let at = 1; at < Math.min(5, bytes.length); at++) {
    const byte = bytes[at] ?? 0;
    length += (byte & 0x7f) * 128 ** (at - 1);
    if (byte < 0x80) return bytes.length >= at + 1 + length ? at + 1 + length : undefined;
  }
  return undefined;
}

/** Encodes a CONNECT with clean start and a keep alive of one minute. */
export function connectBytes(version: number, clientId: string, properties: Uint8Array = Buffer.of(0)): Buffer {
  const name = version === 3 ? 'MQIsdp' : 'MQTT';
  const id = Buffer.from(clientId);
  const body = Buffer.concat([
    Buffer.of(0, name.length),
    Buffer.from(name),
    Buffer.of(version, 2, 0, 60),
    version === 5 ? properties : Buffer.alloc(0),
    Buffer.of(id.length >> 8, id.length),
    id,
  ]);
  return Buffer.concat([Buffer.of(0x10, body.length), body]);
}

export function publishBytes(version: number, topic: string, payload: string, qos: 0 | 1 | 2, packetId = 1): Buffer {
  const body = Buffer.concat([
    Buffer.of(topic.length >> 8, topic.length),
    Buffer.from(topic),
    qos > 0 ? Buffer.of(packetId >> 8, packetId) : Buffer.alloc(0),
    version === 5 ? Buffer.of(0) : Buffer.alloc(0),
    Buffer.from(payload),
  ]);
  const length: number[] = [];
  for (let rest = body.length; ; rest >>= 7) {
    length.push(rest > 127 ? (rest & 0x7f) | 0x80 : rest);
    if (rest <= 127) break;
  }
  return Buffer.concat([Buffer.of(0x30 | (qos << 1), ...length), body]);
}

export function subscribeBytes(version: number, filter: string, options: number, packetId = 1): Buffer {
  const body = Buffer.concat([
    Buffer.of(packetId >> 8, packetId),
    version === 5 ? Buffer.of(0) : Buffer.alloc(0),
    Buffer.of(filter.length >> 8, filter.length),
    Buffer.from(filter),
    Buffer.of(options),
  ]);
  return Buffer.concat([Buffer.of(0x82, body.length), body]);
}
