import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { TLSSocket, type TlsOptions } from 'node:tls';
import type { Address } from './endpoint.ts';
import type { HandshakeScheduler } from './handshake-scheduler.ts';
import { readProxyHeader } from './proxy-header.ts';
import { certifiedName, TlsHandshake } from './tls-handshake.ts';

/** What a client has said before its protocol begins. */
export interface Greeting {
  /** Carries the protocol's bytes. */
  readonly stream: Duplex;
  /** The host name that the client asked for. */
  readonly serverName: string | undefined;
  /** The name in the client's certificate. */
  readonly certificate: string | undefined;
}

/** Greets one listener's clients, on the event loop or on other threads. */
export interface Greeter {
  /** Creates the stream that stands for a socket which leaves this thread. */
  readonly standIn?: () => Duplex;
  /** Like {@link greet}. `owner` is the stand-in, or else the socket. */
  greet(socket: Socket, owner: Duplex, onSource: (source: Address) => void): Promise<Greeting>;
  /** Replaces the certificates for new connections. */
  use(tls: TlsOptions): void;
  /** Open connections are unaffected. */
  stop?(): void;
}

export interface GreetingSteps {
  readonly proxyProtocol: boolean;
  readonly tls: TlsHandshake | undefined;
  readonly scheduler: HandshakeScheduler;
}

// shared instances, because thousands of connections may end at once
const CLOSED_WITHOUT_DATA = new Error('it closed without sending any data');
/** A load balancer has checked the port, which is not a failure. */
export const HEALTH_CHECK: Error = new Error('it was a health check');

export function loopGreeter(
  options: TlsOptions | undefined,
  proxyProtocol: boolean,
  scheduler: HandshakeScheduler,
): Greeter {
  const tls = options && new TlsHandshake(options);
  return {
    greet: (socket, _owner, onSource) => greet(socket, { proxyProtocol, tls, scheduler }, onSource),
    use: (now) => tls?.use(now),
  };
}

/**
 * Reads the PROXY header and runs the TLS handshake, as far as they are configured.
 * @param onSource called with the client's address from the PROXY header
 * @throws HEALTH_CHECK, or why the connection is unusable
 */
export async function greet(
  socket: Socket,
  { proxyProtocol, tls, scheduler }: GreetingSteps,
  onSource: (source: Address) => void,
): Promise<Greeting & { readonly stream: Socket }> {
  // a socket error also fails pending writes and the handshake, which reports it
  socket.on('error', () => {});
  const source = proxyProtocol ? await readProxyHeader(socket) : undefined;
  const isBalancer = proxyProtocol && source === undefined;
  if (source !== undefined) onSource(source);
  if ((tls !== undefined || isBalancer) && !(await sendsData(socket, scheduler)))
    throw isBalancer ? HEALTH_CHECK : CLOSED_WITHOUT_DATA;
  const stream = (await tls?.of(socket)) ?? socket;
  const serverName = (stream instanceof TLSSocket && stream.servername) || undefined;
  return { stream, serverName, certificate: certifiedName(stream) };
}

/**
 * Resolves when the client has sent data and the scheduler admits it. Silent clients cost only a socket, and a burst of
 * new clients does not delay established ones.
 */
async function sendsData(socket: Socket, scheduler: HandshakeScheduler): Promise<boolean> {
  socket.allowHalfOpen = true; // otherwise Node closes all departing clients itself, ten thousand in one tick
  await new Promise<void>((resolve) => {
    socket.once('close', () => resolve());
    socket.once('readable', () => scheduler.run(socket.readableLength > 0 ? resolve : () => socket.destroy()));
  });
  socket.allowHalfOpen = false;
  return !socket.destroyed;
}
