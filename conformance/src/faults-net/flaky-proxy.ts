import { connect, createServer, type Server, type Socket } from 'node:net';
import { type Clock, systemClock, type Timer } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import type { FlakyLink, LinkFault } from './flaky-link.ts';
import { answerWithError, isHttpRequest, truncatedLength } from './http-replies.ts';
import { LinkFaults } from './link-faults.ts';

export interface FlakyProxyOptions {
  /** Address of the service behind the proxy. */
  readonly host?: string;
  readonly port: number;
  /** Seed for the position at which a request is cut. */
  readonly seed?: number;
  readonly clock?: Clock;
  /**
   * Pass the same object to several proxies to count their requests together. A fault hits whichever proxy receives the
   * chosen request.
   */
  readonly faults?: LinkFaults;
}

export interface FlakyProxy extends FlakyLink {
  /** The address that the engine connects to instead of the service. */
  readonly host: string;
  readonly port: number;
  /**
   * Closes all connections and refuses new ones; only held requests are still delivered. The port stays bound, so that
   * a client that keeps retrying cannot reach another listener.
   */
  cut(): void;
  close(): Promise<void>;
}

/**
 * A TCP proxy on the loopback interface that injects faults into single requests. It is protocol-agnostic: a request is
 * whatever a client sends on a connection until the service answers. That fits HTTP/1.1 and other strict
 * request-response protocols.
 *
 *     const proxy = await flakyProxy({ port: minio.port });
 *     proxy.fail(3, { how: 'drop-reply' });      // the third request from now is executed, but its reply is lost
 */
export async function flakyProxy(options: FlakyProxyOptions): Promise<FlakyProxy> {
  const proxy = new LoopbackProxy(options);
  await proxy.listen();
  return proxy;
}

const LOOPBACK = '127.0.0.1';

class LoopbackProxy implements FlakyProxy {
  readonly host = LOOPBACK;
  readonly #options: FlakyProxyOptions;
  readonly #random: SeededRandom;
  readonly #server: Server;
  readonly #connections = new Set<ProxiedConnection>();
  readonly #faults: LinkFaults;
  #isCut = false;

  constructor(options: FlakyProxyOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed ?? 1);
    this.#faults = options.faults ?? new LinkFaults();
    this.#server = createServer((client) => this.#accept(client));
  }

  get port(): number {
    const address = this.#server.address();
    if (address === null || typeof address === 'string') throw new Error('the proxy is closed');
    return address.port;
  }

  get requests(): number {
    return this.#faults.requests;
  }

  get held(): number {
    return this.#faults.held;
  }

  get arrived(): number {
    return this.#faults.arrived;
  }

  async listen(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(0, LOOPBACK, resolve);
    });
  }

  fail(nth: number, fault: LinkFault): () => number {
    return this.#faults.fail(nth, fault);
  }

  heal(): void {
    this.#faults.disarm();
    for (const connection of this.#connections) connection.resume();
  }

  cut(): void {
    this.#isCut = true;
    for (const connection of this.#connections) connection.end();
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
    });
    for (const connection of this.#connections) connection.destroy();
    await closed;
  }

  #accept(client: Socket): void {
    if (this.#isCut) {
      client.on('error', () => {});
      client.resetAndDestroy();
      return;
    }
    const { host = LOOPBACK, port, clock = systemClock } = this.#options;
    const connection = new ProxiedConnection(client, connect({ host, port }), {
      clock,
      cutAt: (bytes) => Math.floor(this.#random.next() * bytes),
      next: () => this.#faults.next(),
      hold: () => this.#faults.hold(),
      breakOthers: () => {
        for (const other of this.#connections) if (other !== connection) other.end();
      },
      ended: () => void this.#connections.delete(connection),
    });
    this.#connections.add(connection);
  }
}

interface ConnectionOptions {
  readonly clock: Clock;
  cutAt(bytes: number): number;
  next(): LinkFault | undefined;
  hold(): (hasArrived: boolean) => void;
  breakOthers(): void;
  ended(): void;
}

/** Buffer limit for a held request. Anything beyond it waits in the client's socket. */
const MAX_HELD_BYTES = 16 * 1024 * 1024;
/**
 * How long to wait for the service's response after the client is gone. The client may have sent only half a request,
 * which is never answered.
 */
const RESPONSE_TIMEOUT_MS = 5000;

/** One connection through the proxy. */
class ProxiedConnection {
  readonly #client: Socket;
  readonly #service: Socket;
  readonly #options: ConnectionOptions;
  /** True while the client is sending a request. Its first bytes after a response start a new one. */
  #inRequest = false;
  #fault: LinkFault | undefined;
  #timer: Timer | undefined;
  /** The bytes received so far of a held request. */
  #held: { readonly pieces: Buffer[]; bytes: number } | undefined;
  /** Called once the held request or reply has taken effect. */
  #release: ((hasArrived: boolean) => void) | undefined;
  /** Receives the client's bytes once the proxy has begun to answer in the service's place. */
  #divert: ((bytes: Buffer) => void) | undefined;
  /** What has been delivered of a reply whose body is to be truncated. */
  #replyHead: Buffer | undefined;
  /** The fault of a request that is waiting for `beforeRequest`. */
  #postponed: LinkFault | undefined;
  #beforeReply: LinkFault['beforeReply'];

  constructor(client: Socket, service: Socket, options: ConnectionOptions) {
    this.#client = client;
    this.#service = service;
    this.#options = options;
    client.setNoDelay(true);
    service.setNoDelay(true);
    client.on('data', (bytes: Buffer) => this.#onClientData(bytes));
    service.on('data', (bytes: Buffer) => this.#onServiceData(bytes));
    client.on('end', () => {
      if (this.#release === undefined) service.end();
    });
    service.on('end', () => client.end());
    client.on('drain', () => {
      if (this.#fault?.how !== 'delay') service.resume();
    });
    service.on('drain', () => client.resume());
    client.on('error', () => this.end());
    client.on('close', () => this.end());
    service.on('error', () => this.destroy());
    service.on('close', () => this.destroy());
  }

  /** Drops the client. A held request is still delivered. */
  end(): void {
    // reset the connection as if the peer had died, so the reply is lost
    reset(this.#client);
    if (this.#release === undefined || this.#fault?.how === 'delay') this.destroy();
    else if (this.#held === undefined) this.#waitForAnswer();
  }

  destroy(): void {
    this.#timer?.cancel();
    reset(this.#client);
    this.#service.destroy();
    this.#markReleased(false);
    this.#options.ended();
  }

  /** Releases the held request or reply. */
  resume(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#fault?.how === 'delay') this.#markReleased(false);
    this.#fault = undefined;
    const held = this.#held;
    this.#held = undefined;
    this.#service.resume();
    if (held === undefined) return;
    this.#service.write(Buffer.concat(held.pieces));
    if (this.#client.destroyed) this.#waitForAnswer();
    else this.#client.resume();
  }

  #waitForAnswer(): void {
    this.#timer ??= this.#options.clock.timer(RESPONSE_TIMEOUT_MS, () => this.destroy());
  }

  #onClientData(bytes: Buffer): void {
    if (!this.#inRequest && this.#divert === undefined) {
      const fault = this.#postponed ?? this.#options.next();
      if (this.#postponed === undefined && fault?.beforeRequest !== undefined) {
        this.#postponed = fault;
        postpone(this.#client, bytes, fault.beforeRequest());
        return;
      }
      this.#postponed = undefined;
      this.#inRequest = true;
      this.#fault = fault;
      this.#beforeReply = fault?.beforeReply;
      this.#replyHead = undefined;
      if (this.#fault?.http !== undefined) this.#beginHttpFault(this.#fault, bytes);
      if (this.#fault?.how === 'delay' || this.#fault?.how === 'delay-request') this.#hold(this.#fault);
      if (this.#fault?.how === 'cut') {
        // forward only the first part of the request
        this.#client.pause();
        this.#service.end(bytes.subarray(0, this.#options.cutAt(bytes.length)), () => this.end());
      }
    }
    if (this.#divert !== undefined) this.#divert(bytes);
    else if (this.#held !== undefined) this.#keep(bytes, this.#held);
    else if (this.#fault?.how === 'refuse') this.end();
    else if (this.#fault?.how !== 'cut' && !this.#service.write(bytes)) this.#client.pause();
  }

  #beginHttpFault({ http, onHttp }: LinkFault, start: Buffer): void {
    this.#fault = undefined;
    if (!isHttpRequest(start)) return;
    onHttp?.();
    if (typeof http === 'number') this.#divert = answerWithError(this.#client, http);
    else this.#replyHead = Buffer.alloc(0);
  }

  #truncate(head: Buffer, bytes: Buffer): void {
    const reply = Buffer.concat([head, bytes]);
    const length = truncatedLength(reply);
    if (length === undefined) {
      this.#replyHead = head.length === 0 ? reply : undefined;
      this.#client.write(bytes);
    } else {
      this.#divert = () => {};
      this.#client.end(reply.subarray(head.length, length));
    }
  }

  #onServiceData(bytes: Buffer): void {
    if (this.#divert !== undefined) return;
    if (this.#beforeReply !== undefined) {
      postpone(this.#service, bytes, this.#beforeReply(this.#options.breakOthers));
      this.#beforeReply = undefined;
      return;
    }
    this.#inRequest = false;
    this.#markReleased(true);
    if (this.#fault?.how === 'drop-reply' || this.#client.destroyed) this.destroy();
    else if (this.#replyHead !== undefined) this.#truncate(this.#replyHead, bytes);
    else if (!this.#client.write(bytes)) this.#service.pause();
  }

  #hold({ how, forMs }: LinkFault): void {
    this.#release = this.#options.hold();
    if (how === 'delay') this.#service.pause();
    else this.#held = { pieces: [], bytes: 0 };
    if (forMs !== undefined) this.#timer = this.#options.clock.timer(forMs, () => this.resume());
  }

  #keep(bytes: Buffer, held: { readonly pieces: Buffer[]; bytes: number }): void {
    held.pieces.push(bytes);
    held.bytes += bytes.length;
    if (held.bytes > MAX_HELD_BYTES) this.#client.pause();
  }

  #markReleased(hasArrived: boolean): void {
    this.#release?.(hasArrived);
    this.#release = undefined;
  }
}

/** Makes the socket emit these bytes again once `until` has resolved. */
function postpone(socket: Socket, bytes: Buffer, until: Promise<void>): void {
  socket.pause().unshift(bytes);
  void until.then(() => socket.resume());
}

/** Node never closes a socket that is reset while it shuts down, and the process then hangs at its exit. */
function reset(socket: Socket): void {
  if (socket.writableEnded && socket.writableLength === 0) socket.destroy();
  else socket.resetAndDestroy();
}
