/**
 * A WebSocket as a byte stream. What is written after the client has left is dropped without an error, because an error
 * would destroy the stream with the input that still waits in it.
 */
import { Duplex } from 'node:stream';
import { createWebSocketStream, type WebSocket } from 'ws';
import type { Done } from './threads/thread-socket.ts';
import type { FrameRegrouper } from './web-socket-frames.ts';

type Chunks = readonly { readonly chunk: Buffer }[];

/** Each write is one message. */
export function streamOf(webSocket: WebSocket, socket: RegroupedSocket): Duplex {
  socket.refuse = (code) => webSocket.close(code);
  answerPings(webSocket);
  const stream = createWebSocketStream(webSocket);
  const send = (chunks: Chunks, done: Done): void => {
    if (webSocket.readyState !== webSocket.OPEN) done();
    else writeTogether(socket, chunks, done, (chunk, sent) => webSocket.send(chunk, sent));
  };
  stream._writev = send;
  stream._write = (chunk, _encoding, done) => send([{ chunk }], done);
  return stream;
}

/** The socket as ws sees it: input is regrouped, and output is passed through. */
export class RegroupedSocket extends Duplex {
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

  override _writev(chunks: Chunks, done: Done): void {
    // ws answers pings and the close frame when it gets to them, which may be after the socket has ended
    if (!this.#socket.writable) done();
    else writeTogether(this.#socket, chunks, done, (chunk, sent) => this.#socket.write(chunk, sent));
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

/** The chunks share a system call. */
function writeTogether(socket: Duplex, chunks: Chunks, done: Done, write: (chunk: Buffer, done?: Done) => void): void {
  socket.cork();
  for (const [at, { chunk }] of chunks.entries()) write(chunk, at === chunks.length - 1 ? done : undefined);
  socket.uncork();
}
