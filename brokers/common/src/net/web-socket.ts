import { createServer } from 'node:http';
import { Duplex } from 'node:stream';
import { createWebSocketStream, type WebSocket, WebSocketServer } from 'ws';
import { isCrossSite, originCheck } from './origin-check.ts';
import { FrameRegrouper } from './web-socket-frames.ts';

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
        regrouped.refuse = (code) => webSocket.close(code);
        answerPings(webSocket);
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

/** Each write is one message. Writes that have queued up share a system call. */
function streamOf(webSocket: WebSocket, socket: Duplex): Duplex {
  const stream = createWebSocketStream(webSocket);
  const send = (chunks: { chunk: Buffer }[], done: (error?: Error) => void): void => {
    // a failed write would destroy the stream, with what the client has sent before it closed
    if (webSocket.readyState !== webSocket.OPEN) return void done();
    socket.cork();
    for (const [at, { chunk }] of chunks.entries()) webSocket.send(chunk, at === chunks.length - 1 ? done : undefined);
    socket.uncork();
  };
  stream._writev = send;
  stream._write = (chunk, _encoding, done) => send([{ chunk }], done);
  return stream;
}

/** The socket as ws sees it: input is regrouped, and output is passed through. */
class RegroupedSocket extends Duplex {
  refuse: (code: number) => void = () => this.destroy();
  readonly #socket: Duplex;

  constructor(socket: Duplex, regrouper: FrameRegrouper) {
    super();
    this.#socket = socket;
    socket.pause().on('data', (chunk: Buffer) => {
      const { frames, refusal } = regrouper.read(chunk);
      if (frames.length > 0 && !this.push(frames)) socket.pause();
      if (refusal === undefined) return;
      this.refuse(refusal);
      this.end();
    });
    socket.on('end', () => this.push(null));
    socket.on('close', () => {
      // ws still has to read what came before the end
      if (socket.readableEnded && !this.readableEnded) this.once('end', () => this.destroy());
      else this.destroy();
    });
  }

  override _read(): void {
    this.#socket.resume();
  }

  override _writev(chunks: { chunk: Buffer }[], done: (error?: Error | null) => void): void {
    // ws answers pings and the close frame when it gets to them, which may be after the client has left
    if (!this.#socket.writable) return void done();
    this.#socket.cork();
    for (const [at, { chunk }] of chunks.entries())
      this.#socket.write(chunk, at === chunks.length - 1 ? done : undefined);
    this.#socket.uncork();
  }

  override _final(done: () => void): void {
    this.#socket.end(() => done());
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket.destroy();
    done(error);
  }
}

/** One pong at a time, for the latest ping: a client that does not read must not make them pile up. */
function answerPings(webSocket: WebSocket): void {
  let unanswered: Buffer | undefined;
  let isSending = false;
  const sendNext = (): void => {
    const data = unanswered;
    unanswered = undefined;
    isSending = data !== undefined;
    if (isSending) webSocket.pong(data, false, sendNext);
  };
  webSocket.on('ping', (data) => {
    unanswered = data;
    if (!isSending) sendNext();
  });
}
