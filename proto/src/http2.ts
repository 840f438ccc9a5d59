import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Clock } from '@robustmq/core';

const FIRST_BYTE_TIMEOUT_MS = 5000;
/** HTTP/2 starts with `PRI`, whereas a frame starts with the high byte of its length, which is 0. */
const PREFACE_FIRST_BYTE = 0x50;

/**
 * Detects whether a new connection speaks HTTP/2, without consuming its bytes. A connection that sends nothing is
 * closed.
 */
export function detectHttp2(socket: Socket, clock: Clock, detected: (isHttp2: boolean) => void): void {
  if (socket instanceof TLSSocket) {
    detected(socket.alpnProtocol === 'h2');
    return;
  }
  const timeout = clock.timer(FIRST_BYTE_TIMEOUT_MS, () => socket.destroy());
  socket.on('error', () => {}); // the socket closes after an error
  socket.once('close', () => timeout.cancel());
  socket.once('data', (first: Buffer) => {
    timeout.cancel();
    socket.pause().unshift(first);
    const isHttp2 = first[0] === PREFACE_FIRST_BYTE;
    detected(isHttp2);
    // the HTTP/2 server reads directly from the socket's handle
    if (!isHttp2) socket.resume();
  });
}
