import { createServer, type Server, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Listener } from '@robustmq/core';
import { bindError, processDescriptors } from '@robustmq/core/internal/runtime';

export interface TcpListenerOptions {
  readonly protocol: string;
  readonly host: string;
  readonly port: number;
  /** The prefix of the settings that chose host and port: `brokers.mqtt`. */
  readonly setting: string;
  /** Lets other processes of the same user bind the port too (SO_REUSEPORT). */
  readonly reusePort?: boolean;
  /** Creates the stream that will stand for a socket on another thread. Such a socket is not read here. */
  readonly standIn?: (() => Duplex) | undefined;
  /** The connection counts as open until `owner` closes, which is the stand-in, or else the socket. */
  readonly connection: (socket: Socket, owner: Duplex) => void;
}

/**
 * Detects dead peers, such as MQTT clients without a keep-alive. Node gives them only ten seconds to answer, so probes
 * are infrequent.
 */
const KEEPALIVE_MS = 300_000;

/**
 * A bound port that accepts sockets. TLS and WebSocket listeners have the same shape: one duplex stream per connection.
 */
export class TcpListener implements Listener {
  readonly protocol: string;
  readonly host: string;
  readonly port: number;
  readonly setting: string;
  readonly #server: Server;

  private constructor(options: TcpListenerOptions, server: Server, port: number) {
    this.protocol = options.protocol;
    this.host = options.host;
    this.port = port;
    this.setting = `${options.setting}.port`;
    this.#server = server;
  }

  /** @throws PORT_IN_USE, BIND_FAILED */
  static async bind(options: TcpListenerOptions): Promise<TcpListener> {
    const descriptors = processDescriptors();
    const pauseOnConnect = options.standIn !== undefined;
    const settings = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEPALIVE_MS, pauseOnConnect };
    const server = createServer(settings, (socket) => {
      const owner = options.standIn?.() ?? socket;
      if (descriptors.admit(owner, 'broker')) options.connection(socket, owner);
      else socket.destroy();
    });
    await new Promise<void>((resolve, reject) => {
      server.once('error', (cause: NodeJS.ErrnoException) => reject(bindError(options, cause)));
      const { host, port, reusePort = false } = options;
      server.listen({ host, port, reusePort, backlog: 1024 }, resolve);
    });
    server.on('error', () => {}); // accept errors (EMFILE) are transient; the port stays bound
    const address = server.address();
    return new TcpListener(
      options,
      server,
      typeof address === 'object' && address !== null ? address.port : options.port,
    );
  }

  /** Stops accepting connections. Open ones are unaffected. */
  stop(): void {
    this.#server.close();
  }
}
