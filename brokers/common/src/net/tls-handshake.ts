import type { Socket } from 'node:net';
import { createServer, type PeerCertificate, type SecureContextOptions, TLSSocket, type TlsOptions } from 'node:tls';

// a shared instance, because thousands of connections may end at once
const ENDED_DURING_HANDSHAKE = new Error('it ended within the TLS handshake');

interface PendingHandshake {
  resolve(socket: TLSSocket): void;
  reject(error: Error): void;
}

/** Runs the server side of the TLS handshake on sockets that are already accepted. */
export class TlsHandshake {
  readonly #server;
  /**
   * Pending handshakes, keyed by the addresses of both ends, because Node does not expose which socket a TLS socket
   * wraps.
   */
  readonly #waiting = new Map<string, PendingHandshake>();
  readonly #socketPairs = new WeakMap<Socket, string>();

  constructor(options: TlsOptions) {
    this.#server = createServer(options);
    this.#server.on('secureConnection', (socket) => this.#waiting.get(socketPairOf(socket))?.resolve(socket));
    this.#server.on('tlsClientError', (error, socket) => {
      // a socket whose certificate was refused has lost its addresses; if Node drops this private field, only the
      // logged reason is lost
      const ends = this.#socketPairs.get(Reflect.get(socket, '_parent')) ?? socketPairOf(socket);
      this.#waiting.get(ends)?.reject(readableError(error, socket));
    });
  }

  /** Replaces the certificates for new connections. */
  use(context: SecureContextOptions): void {
    this.#server.setSecureContext(context);
  }

  /** @throws if the handshake fails or the connection ends */
  async of(socket: Socket): Promise<TLSSocket> {
    const ends = socketPairOf(socket);
    this.#socketPairs.set(socket, ends);
    try {
      return await new Promise((resolve, reject) => {
        this.#waiting.set(ends, { resolve, reject });
        // the TLS socket closes after this one, and only then reports why
        socket.once('close', () => setImmediate(reject, ENDED_DURING_HANDSHAKE));
        this.#server.emit('connection', socket);
      });
    } finally {
      this.#waiting.delete(ends);
    }
  }
}

/** Returns a readable error. OpenSSL's own message contains a thread id and a source line. */
function readableError(error: Error & { readonly reason?: string }, { authorizationError }: TLSSocket): Error {
  if (authorizationError) return new Error(`its certificate is refused: ${authorizationError}`);
  if (error.reason === undefined) return ENDED_DURING_HANDSHAKE;
  const isPlain = error.reason === 'wrong version number' || error.reason === 'http request';
  return new Error(isPlain ? 'it does not speak TLS, which this listener requires' : `TLS failed: ${error.reason}`);
}

/**
 * The name in a client's verified certificate. A certificate without exactly one common name still gets a name, because
 * the client would otherwise have the anonymous role, which is admin by default.
 */
export function certifiedName(socket: Socket): string | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
  return nameInCertificate(socket.getPeerCertificate());
}

export function nameInCertificate({ subject, subjectaltname, fingerprint256 }: PeerCertificate): string | undefined {
  // Node returns an empty object without a certificate, and a list for several names
  const name: unknown = subject?.CN;
  if (typeof name === 'string' && name !== '') return name;
  // Node escapes commas within a name
  return subjectaltname?.split(', ')[0] ?? fingerprint256;
}

function socketPairOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
