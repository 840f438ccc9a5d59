import type { Duplex } from 'node:stream';
import type { Deadline } from '@robustmq/broker-common/internal/net';
import type { AmqpServices, ClientConnection } from './services.ts';

export type ProtocolVersion = '0-9-1' | '1.0';

const HEADER_BYTES = 8;
const HEADER_091 = Buffer.from('AMQP\0\0\x09\x01', 'latin1');
const VERSIONS = new Map<string, ProtocolVersion>([
  [HEADER_091.toString('latin1'), '0-9-1'],
  ['AMQP\x01\x01\0\x09', '0-9-1'], // 0-9, which old clients of 0-9-1 send
  ['AMQP\0\x01\0\0', '1.0'],
  ['AMQP\x03\x01\0\0', '1.0'], // with SASL
]);

/**
 * A connection whose eight-byte protocol header has not arrived yet. A client that asks for an unsupported version is
 * sent the header of a supported one, as both specifications require.
 */
export class PendingConnection implements ClientConnection, Deadline {
  readonly dueAt: number;
  readonly #stream: Duplex;
  readonly #services: AmqpServices;
  readonly #onVersion: (version: ProtocolVersion) => void;
  #bytes: Buffer = Buffer.alloc(0);

  /** When `onVersion` is called, the stream is paused and all bytes read so far have been pushed back. */
  constructor(stream: Duplex, services: AmqpServices, onVersion: (version: ProtocolVersion) => void) {
    this.#stream = stream;
    this.#services = services;
    this.#onVersion = onVersion;
    this.dueAt = services.clock.monotonic() + services.settings.connectTimeoutMs;
    services.sweep.add(this);
    stream.on('error', () => {}); // 'close' follows
    stream.on('data', this.#onData).on('end', this.expired).on('close', this.expired);
  }

  readonly expired = (): void => void this.destroy();

  /** Releases the stream, which another connection object now owns. */
  handOver(): void {
    this.#stream.off('end', this.expired).off('close', this.expired);
    this.#services.sweep.delete(this);
    this.#services.closed(this);
  }

  describe(): undefined {}

  inspect(): undefined {}

  checkRights(): void {}

  async hold(): Promise<void> {}

  kick(): void {
    void this.destroy();
  }

  async destroy(): Promise<void> {
    this.handOver();
    this.#stream.destroy();
  }

  readonly #onData = (chunk: Buffer): void => {
    const stream = this.#stream;
    this.#bytes = Buffer.concat([this.#bytes, chunk]);
    if (this.#bytes.length < HEADER_BYTES) return;
    stream.off('data', this.#onData);
    const version = VERSIONS.get(this.#bytes.toString('latin1', 0, HEADER_BYTES));
    if (version === undefined) {
      stream.end(HEADER_091);
      return;
    }
    stream.pause().unshift(this.#bytes);
    this.#onVersion(version);
  };
}
