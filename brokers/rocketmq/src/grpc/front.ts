/**
 * The protocol of RocketMQ 5: the service `apache.rocketmq.v2.MessagingService`, on connections that the broker hands
 * over.
 */
import type { Http2Session } from 'node:http2';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { createServer, TLSSocket, type Server as TlsServer } from 'node:tls';
import { type ConnectionInjector, Server, ServerCredentials } from '@grpc/grpc-js';
import type { ClientLog, Peer } from '@robustmq/broker-common/internal/net';
import type { ConnectedClient, Timer } from '@robustmq/core';
import type { Frontend, Services } from '../frontend.ts';
import { admission, type ConnectionInfo } from './admission.ts';
import { Connection } from './connection.ts';
import { sanitizeHeaders } from './headers.ts';
import { reserveMemoryForIncoming } from './incoming-memory.ts';
import { ReceiveWindow } from './receive-window.ts';
import { selfSigned } from './self-signed.ts';
import { serve } from './service.ts';

const SWEEP_MS = 1000;
/** The bytes that a request may have in addition to the maximum message body size. */
const REQUEST_OVERHEAD_BYTES = 4 * 1024 * 1024;
/** The first byte of a TLS handshake. An HTTP/2 preface starts with P. */
const TLS_RECORD = 0x16;

const SETTINGS = {
  'grpc.enable_channelz': 0,
  'grpc.max_concurrent_streams': 4096,
  // detects vanished consumers, whose messages would otherwise stay invisible
  'grpc.keepalive_time_ms': 60_000,
  'grpc.keepalive_timeout_ms': 30_000,
  'grpc.max_connection_idle_ms': 300_000,
} as const;

export function openGrpc(services: Services): Frontend {
  return new GrpcFrontend(services);
}

class GrpcFrontend implements Frontend {
  readonly #services: Services;
  readonly #server: Server;
  readonly #injector: ConnectionInjector;
  /** Keyed by the addresses of both ends, which is all that gRPC exposes about a call's connection. */
  readonly #connections = new Map<string, Connection>();
  #tls: TlsServer | undefined;
  #timer: Timer | undefined;
  #isStopping = false;

  constructor(services: Services) {
    this.#services = services;
    const find = (ends: ConnectionInfo) => (this.#isStopping ? undefined : this.#connections.get(keyOf(ends)));
    const maxBytes = services.ctx.config.maxMessageBytes + REQUEST_OVERHEAD_BYTES;
    this.#server = new Server({
      ...SETTINGS,
      'grpc.max_receive_message_length': maxBytes,
      interceptors: [admission(services, find)],
    });
    serve(this.#server);
    this.#injector = this.#server.createConnectionInjector(ServerCredentials.createInsecure());
    const windows = new WeakMap<Http2Session, ReceiveWindow>();
    sanitizeHeaders(this.#server, (stream) => {
      const { session } = stream;
      if (session === undefined) return;
      const window = windows.get(session) ?? new ReceiveWindow(session);
      windows.set(session, window);
      reserveMemoryForIncoming(stream, window, services.ctx, maxBytes);
    });
  }

  accept(stream: Duplex, peer: Peer, log: ClientLog): void {
    stream.on('error', () => {}); // a close event follows
    if (this.#isStopping || !(stream instanceof Socket) || stream.remoteAddress === undefined) {
      stream.destroy();
      return;
    }
    const key = keyOf(stream);
    const connection = new Connection(stream, peer, log, this.#services);
    this.#connections.set(key, connection);
    stream.once('close', () => {
      if (this.#connections.get(key) === connection) this.#connections.delete(key);
      connection.destroy();
    });
    this.#timer ??= this.#services.ctx.clock.timer(SWEEP_MS, () => this.#sweep());
    if (stream instanceof TLSSocket) this.#inject(stream);
    else stream.once('readable', () => this.#detectTls(stream));
  }

  *list(): Iterable<ConnectedClient> {
    const now = this.#services.ctx.clock.monotonic();
    for (const { sessions, peer } of this.#connections.values())
      for (const { clientId, caller, since } of sessions)
        yield {
          protocol: 'rocketmq',
          clientId,
          user: caller.principal.name,
          peer: `${peer.host}:${peer.port}`,
          transport: peer.transport ?? 'tcp',
          connectedMs: Math.round(now - since),
        };
  }

  disconnect(clientId: string): number {
    const found = [...this.#connections.values()].filter(({ sessions }) =>
      [...sessions].some((session) => session.clientId === clientId),
    );
    for (const connection of found) connection.destroy();
    return found.length;
  }

  async drain(): Promise<void> {
    this.#isStopping = true;
    const closed = [...this.#connections.values()].map((connection) => connection.drain());
    // sends GOAWAY to clients. The callback may fire before their calls are answered.
    this.#server.tryShutdown(() => {});
    await Promise.all(closed);
  }

  async close(): Promise<void> {
    this.#isStopping = true;
    this.#timer?.cancel();
    this.#server.forceShutdown();
    for (const connection of this.#connections.values()) connection.destroy();
  }

  /** Detects TLS from the first byte. Like Apache's proxy, a port without a certificate also accepts TLS. */
  #detectTls(socket: Socket): void {
    const first: Buffer | null = socket.read(1);
    if (first === null) {
      socket.destroy();
      return;
    }
    socket.unshift(first);
    if (first[0] !== TLS_RECORD) {
      this.#inject(socket);
      return;
    }
    this.#tls ??= createServer({ ...selfSigned(), ALPNProtocols: ['h2'] }, (secured) => this.#inject(secured));
    this.#tls.emit('connection', socket);
  }

  #inject(socket: Socket): void {
    if (this.#isStopping) return void socket.destroy();
    // Node throws an uncaught error at a second buffered chunk if the first has ended the session
    if (socket.readableLength > 0) socket.unshift(socket.read(socket.readableLength));
    this.#injector.injectConnection(socket);
  }

  #sweep(): void {
    const { clock } = this.#services.ctx;
    const now = clock.monotonic();
    for (const connection of this.#connections.values()) connection.sweep(now);
    this.#timer = this.#connections.size === 0 ? undefined : clock.timer(SWEEP_MS, () => this.#sweep());
  }
}

function keyOf({ remoteAddress, remotePort, localAddress, localPort }: ConnectionInfo): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
