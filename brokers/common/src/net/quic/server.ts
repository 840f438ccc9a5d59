/** Starts the library's server, and works around what its public interface lacks. */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { SecureContextOptions } from 'node:tls';
import type { Clock } from '@robustmq/core';
import type { LibraryServer, LibrarySession, LibraryStream, QuicLibrary } from './library.ts';
import { SendBufferGuard } from './send-buffer.ts';

/** Streams that a client may have open at once. QUIC's flow control makes it wait for a further one. */
export const MAX_STREAMS = 16;
/** Longer than MQTT's longest keep alive timeout, so that only the protocol decides when a silent client is gone. */
const IDLE_TIMEOUT_MS = 100_000_000;

export interface QuicServerOptions {
  readonly host: string;
  readonly port: number;
  readonly clock: Clock;
  readonly alpn: string;
  readonly tls: SecureContextOptions;
  /** Includes handshakes and connections that are closing. Further clients get no answer. */
  readonly maxSessions: number;
  /** Called when a handshake begins. */
  readonly begun: (session: LibrarySession) => void;
  readonly established: (session: LibrarySession) => void;
  /** Must close the connection, whose unsent data blocks the others. */
  readonly stalled: (session: LibrarySession) => void;
  readonly failed: (error: Error) => void;
}

export interface QuicServer {
  readonly port: number;
  close(): Promise<void>;
}

export async function startQuicServer(library: QuicLibrary, options: QuicServerOptions): Promise<QuicServer> {
  const { cert, key, ca } = options.tls;
  // the library never accepts early data (0-RTT)
  const server = library.createQuicServer({
    cert,
    key,
    ca,
    clientAuth: ca === undefined ? 'none' : 'require',
    alpn: [options.alpn],
    runtimeMode: 'portable', // containers often forbid the alternative, io_uring
    maxIdleTimeoutMs: IDLE_TIMEOUT_MS,
    initialMaxStreamsBidi: MAX_STREAMS,
    initialMaxData: 1_048_576,
    maxConnections: options.maxSessions,
    disableRetry: false, // a client must prove its address before the server keeps any state for it
  });
  server.on('error', options.failed);
  server.on('session', options.established);
  const guard = new SendBufferGuard(server, options.clock, options.stalled);
  onHandshakeBegun(server, (session) => {
    session.on('error', () => {}); // 'close' follows
    releaseFailedStreams(session);
    session.on('stream', (stream: LibraryStream) => guard.watch(session, stream));
    options.begun(session);
  });
  const address = await checkedAddress(options.host, options.port);
  const { port } = await withPrivateTempFolder(() => server.listen(options.port, address));
  return {
    port,
    close: () => {
      guard.close();
      return server.close();
    },
  };
}

/** The library reports only finished handshakes, and would keep an abandoned one until the idle timeout. */
function onHandshakeBegun(server: LibraryServer, begun: (session: LibrarySession) => void): void {
  const original = server._onNewSession.bind(server);
  server._onNewSession = (event) => {
    original(event);
    const session = server._sessions.get(event.connHandle);
    if (session !== undefined) begun(session);
  };
}

/**
 * When a client aborts one direction of a stream, the library forgets the stream but leaves the other direction open.
 * The stream would count against the client's limit forever, and further data would collect in a new stream object
 * that is never announced.
 */
function releaseFailedStreams(session: LibrarySession): void {
  const known = new WeakSet<LibraryStream>();
  let isClosed = false;
  session.once('close', () => {
    isClosed = true;
  });
  const original = session._getOrCreateStream.bind(session);
  session._getOrCreateStream = (id) => {
    const stream = original(id);
    if (known.has(stream)) return stream;
    known.add(stream);
    stream.on('error', () => {
      if (!isClosed) session._eventLoop.streamClose(session.connHandle, id, 0);
    });
    process.nextTick(() => {
      if (stream.listenerCount('data') === 0) stream.destroy();
    });
    return stream;
  };
}

/** Resolves the host and tries the port: the library accepts no host names, and its errors have no codes. */
async function checkedAddress(host: string, port: number): Promise<string> {
  const { address, family } = await lookup(host);
  const probe = createSocket(family === 6 ? 'udp6' : 'udp4');
  try {
    await once(probe.bind({ address, port, exclusive: true }), 'listening');
  } finally {
    await new Promise<void>((resolve) => probe.close(resolve));
  }
  return family === 6 ? `[${address}]` : address;
}

/** The library passes the private key to its TLS code through a temporary file, which other users must not read. */
async function withPrivateTempFolder<Result>(run: () => Promise<Result>): Promise<Result> {
  const { env } = process;
  const before = env.TMPDIR;
  const folder = mkdtempSync(join(tmpdir(), 'robust-quic-'));
  env.TMPDIR = folder;
  try {
    return await run(); // waits for no I/O, so no other event sees the changed variable
  } finally {
    if (before === undefined) delete env.TMPDIR;
    else env.TMPDIR = before;
    rmSync(folder, { recursive: true, force: true });
  }
}
