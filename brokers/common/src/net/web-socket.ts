import { createServer } from 'node:http';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { isCrossSite, originCheck } from './origin-check.ts';
import { FrameRegrouper } from './web-socket-frames.ts';
import { RegroupedSocket, streamOf } from './web-socket-stream.ts';

/** Allowance above the maximum packet size, because a WebSocket message may hold several packets. */
const SPARE_BYTES = 1024 * 1024;
const NO_BYTES = Buffer.alloc(0);
const FORBIDDEN = 'HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 0\r\n\r\n';

export interface Upgraded {
  readonly stream: Duplex;
  /** The client is a web page of another site, and the listener has no `allowedOrigins` that trust it. */
  readonly isCrossSite: boolean;
}

/** Upgrades an HTTP connection to WebSocket, and exposes it as a byte stream. */
export class WebSocketHandshake {
  readonly #http = createServer((_request, response) => {
    response
      .writeHead(426, { connection: 'close', upgrade: 'websocket', 'content-type': 'text/plain' })
      .end('This port speaks WebSocket only.\n');
  });
  readonly #waiting = new Map<Duplex, (outcome: Upgraded | Error) => void>();

  /** `subprotocols`: the supported subprotocol names, in order of preference. */
  constructor(
    subprotocols: readonly string[],
    maxPacketBytes: number = 100 * 1024 * 1024,
    acceptsText = false,
    allowedOrigins?: readonly string[],
  ) {
    const isAllowed = allowedOrigins && originCheck(allowedOrigins);
    const sockets = new WebSocketServer({
      noServer: true,
      autoPong: false,
      // compression would hold 300 KB per connection
      perMessageDeflate: false,
      handleProtocols: (offered) => subprotocols.find((name) => offered.has(name)) ?? false,
    });
    this.#http.on('upgrade', (request, socket, head) => {
      if (isAllowed?.(request) === false) {
        const why = `the origin ${request.headers.origin?.slice(0, 200)} is not in the listener's allowedOrigins`;
        socket.end(FORBIDDEN, () => this.#waiting.get(socket)?.(new Error(why)));
        return;
      }
      if (head.length > 0) socket.unshift(head);
      const regrouped = new RegroupedSocket(socket, new FrameRegrouper(maxPacketBytes + SPARE_BYTES, acceptsText));
      sockets.handleUpgrade(request, regrouped, NO_BYTES, (webSocket) => {
        const stream = streamOf(webSocket, regrouped);
        this.#waiting.get(socket)?.({ stream, isCrossSite: isAllowed === undefined && isCrossSite(request) });
      });
    });
    // without a `clientError` listener Node answers 400 itself, and the caller sees the socket close
  }

  /** @throws if the connection ends before the upgrade */
  async of(socket: Duplex): Promise<Upgraded> {
    try {
      return await new Promise((resolve, reject) => {
        this.#waiting.set(socket, (outcome) => (outcome instanceof Error ? reject(outcome) : resolve(outcome)));
        socket.once('close', () => reject(new Error('it ended without a WebSocket handshake')));
        this.#http.emit('connection', socket);
      });
    } finally {
      this.#waiting.delete(socket);
    }
  }
}
