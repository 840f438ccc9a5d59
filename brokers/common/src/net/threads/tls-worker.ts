/** The entry point of a thread of the {@link TlsThreads}. */
import type { Socket } from 'node:net';
import type { TlsOptions } from 'node:tls';
import { parentPort } from 'node:worker_threads';
import { systemClock } from '@robustmq/core/internal/job-worker';
import type { Address } from '../endpoint.ts';
import { type Greeting, greet, HEALTH_CHECK } from '../greeting.ts';
import { HandshakeScheduler } from '../handshake-scheduler.ts';
import { TlsHandshake } from '../tls-handshake.ts';
import { type Pages, RelayLink } from './relay-link.ts';
import { RelayedSocket } from './relayed-socket.ts';

export type ToThread =
  | Pages
  /** Without `tls`, the listener has stopped. */
  | { readonly listener: number; readonly tls: TlsOptions | undefined }
  | { readonly listener: number; readonly id: number; readonly socket: Socket; readonly proxyProtocol: boolean };

export type FromThread =
  | Pages
  | { readonly id: number; readonly source: Address | undefined; readonly greeting: Omit<Greeting, 'stream'> }
  /** Without a reason, it was a health check. */
  | { readonly id: number; readonly source: Address | undefined; readonly why: string | undefined };

const post = (message: FromThread, transfer: ArrayBuffer[] = []): void => parentPort?.postMessage(message, transfer);
const link = new RelayLink(post);
const scheduler = new HandshakeScheduler(systemClock);
const handshakes = new Map<number, TlsHandshake>();

parentPort?.on('message', (message: ToThread) => {
  if ('page' in message) link.receive(message);
  else if ('socket' in message) void serve(message);
  else if (message.tls === undefined) handshakes.delete(message.listener);
  else handshakes.set(message.listener, new TlsHandshake(message.tls));
});

async function serve({ listener, id, socket, proxyProtocol }: Extract<ToThread, { socket: Socket }>): Promise<void> {
  const relayed = new RelayedSocket(link, id, socket);
  const tls = handshakes.get(listener);
  let source: Address | undefined;
  try {
    if (tls === undefined) throw new Error('its listener has stopped');
    const { stream, ...greeting } = await greet(socket, { proxyProtocol, tls, scheduler }, (found) => (source = found));
    post({ id, source, greeting });
    relayed.start(stream);
  } catch (error) {
    socket.destroy();
    post({ id, why: error === HEALTH_CHECK ? undefined : error instanceof Error ? error.message : `${error}`, source });
    relayed.closed();
  }
}
