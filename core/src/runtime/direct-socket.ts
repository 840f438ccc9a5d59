import { Socket } from 'node:net';

/** The consumer of a socket's bytes. */
export interface Receiver {
  /** The buffer to read the next bytes directly into, if there is one. */
  readonly room: Uint8Array | undefined;
  /** Reports that this many bytes were read into {@link room}. */
  filled(bytes: number): void;
  /** Receives a chunk. A borrowed one is overwritten after the call, and any other belongs to the receiver. */
  receive(chunk: Buffer, isBorrowed?: boolean): void;
}

/** All sockets share this buffer, because its contents are copied out synchronously. */
const SHARED_READ_BUFFER = Buffer.allocUnsafeSlow(80 * 1024);

/**
 * Returns a socket that reads into memory chosen by its receiver. By default Node allocates a 64 KiB buffer per read,
 * whose bytes then have to be copied into the buffer of a large request.
 *
 * `node:net` offers `onread` only for outgoing sockets, so this creates a new socket from the accepted one's handle. If
 * that is impossible (TLS, or a header was already read), the accepted socket is used as it is.
 */
export function readDirectly(accepted: Socket, receiver: Receiver): Socket {
  // not in the public types, but `net.Server` also creates its sockets with `handle`
  const raw = accepted as { _handle?: object | null };
  if (accepted.constructor !== Socket || raw._handle == null || accepted.bytesRead > 0) {
    accepted.on('data', (chunk: Buffer) => receiver.receive(chunk));
    return accepted;
  }
  let into: Uint8Array = SHARED_READ_BUFFER;
  const onread = {
    buffer: () => {
      into = receiver.room ?? SHARED_READ_BUFFER;
      return into;
    },
    callback: (bytes: number) => {
      if (into === SHARED_READ_BUFFER) receiver.receive(SHARED_READ_BUFFER.subarray(0, bytes), true);
      else receiver.filled(bytes);
      return true;
    },
  };
  const options = { handle: raw._handle, onread };
  const socket = new Socket(options as object);
  raw._handle = null;
  // keeps the server's connection count correct until the socket closes
  socket.once('close', () => accepted.destroy());
  return socket;
}
