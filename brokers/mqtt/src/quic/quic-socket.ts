import { ClientSocket, type QuicConnection } from '@robustmq/broker-common/internal/net';
import { CONNECT_TYPE, MAX_LENGTH_BYTES, remainingLengthError } from '../codec/fixed-header.ts';
import { StreamRoutes } from './stream-routes.ts';

/** A client's QUIC connection, in place of its socket. */
export class QuicSocket extends ClientSocket {
  readonly routes: StreamRoutes;
  readonly #connection: QuicConnection;
  readonly #maxPacketBytes: number;
  #isFirstPacket = true;

  constructor(connection: QuicConnection, maxPacketBytes: number) {
    super(connection);
    this.#connection = connection;
    this.#maxPacketBytes = maxPacketBytes;
    this.routes = new StreamRoutes(connection);
    connection.start((bytes, at) => this.#sizeOf(bytes, at));
    connection.on('data', (chunk: Buffer) => {
      if (chunk.length === 0) this.routes.sourceEnded();
    });
  }

  override get backlog(): number {
    return this.#connection.backlog;
  }

  /** The CONNECT is accepted, so packets on data streams may be processed. */
  connected(): void {
    this.#connection.loggedIn();
  }

  /**
   * Reads a fixed header. One that `Framer` rejects counts as a packet with all that follows, so that the client gets
   * the same error as over TCP, without sending the body first.
   */
  #sizeOf(bytes: Buffer, at: number): number {
    const available = bytes.length - at;
    const type = (bytes[at] ?? 0) >> 4;
    if (type === 0 || (this.#isFirstPacket && type !== CONNECT_TYPE)) return available;
    this.#isFirstPacket = false;
    let length = 0;
    for (let index = 1; index <= MAX_LENGTH_BYTES; index++) {
      const byte = bytes[at + index];
      if (byte === undefined) return available + 1;
      length |= (byte & 0x7f) << (7 * (index - 1));
      if (byte >= 0x80) continue;
      return remainingLengthError(type, length, index, this.#maxPacketBytes) ? available : 1 + index + length;
    }
    return available;
  }
}
