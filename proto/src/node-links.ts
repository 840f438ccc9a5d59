import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type SecureContextOptions, type Server as TlsServer } from 'node:tls';
import {
  type CallOptions,
  type Clock,
  type Counter,
  type Logger,
  type Metrics,
  type Nodes,
  type Random,
  StorageError,
  silentLogger,
} from '@robustmq/core';
import { bindError, registerPools } from '@robustmq/core/internal/runtime';
import type { Address } from './address.ts';
import { type Body, bytesOf } from './frame.ts';
import type { Identity, PeerCheck } from './hello.ts';
import { detectHttp2 } from './http2.ts';
import { handleLocally, InboundLink } from './inbound-link.ts';
import { Link } from './link.ts';
import { receivePool } from './read-buffers.ts';
import { type Handler, type Receiver, Services } from './services.ts';

export type { Call, Handler, Receiver } from './services.ts';

const MAX_CONNECTIONS = 1024;
/** Larger requests use the bulk connection. */
const SMALL_BYTES = 64 * 1024;
/** Minimum interval between log messages about rejected connections. */
const REFUSAL_LOG_INTERVAL_MS = 60_000;

export interface NodeLinksOptions {
  readonly self: Identity;
  /** Needs `self.secret`. */
  readonly peerCheck?: PeerCheck;
  /** Another node's current address; `undefined` if it has not advertised one or is gone. */
  address(node: number): Address | undefined;
  /** Certificate, key and the cluster's CA, which must sign nothing else. TLS is mutual. */
  readonly tls?: SecureContextOptions;
  /** Gets the connections that speak HTTP/2, so that gRPC needs no port of its own. */
  readonly http2?: (socket: Socket) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics?: Metrics;
  /** Called when a connection to `node` has closed, which is the first sign that its process has ended. */
  lost?(node: number): void;
  /** Called when a peer has sent its identity and, optionally, the node that it wants. Nothing is verified yet. */
  called?(caller: { readonly cluster: string; readonly node: number; readonly to?: number }): void;
  /** The longest pause before a node that cannot be reached is dialed again; 2 s by default. */
  readonly maxRedialMs?: number;
  /** Called for each connection that this node opens. The counter gets its bytes in both directions. */
  traffic?(node: number): Counter;
  /** False while the node starts or stops. A call to a missing service then fails with NODE_DOWN, not NOT_SUPPORTED. */
  readonly isRunning?: () => boolean;
}

export interface LinkCallOptions extends CallOptions {
  /**
   * Use the bulk connection, so that small requests do not queue behind large ones. The default for requests above 64
   * KiB.
   */
  readonly bulk?: boolean;
}

/** This node's connections to the rest of the cluster, for making and serving calls. It can run in any thread. */
export class NodeLinks implements Nodes {
  readonly #options: NodeLinksOptions;
  readonly #services: Services;
  readonly #links = new Map<string, Link>();
  /** Inbound sockets. */
  readonly #sockets = new Set<Socket>();
  #tls: SecureContextOptions | undefined;
  #server: Server | undefined;
  #isClosed = false;
  #refusedAt = Number.NEGATIVE_INFINITY;

  constructor(options: NodeLinksOptions) {
    this.#options = options;
    this.#services = new Services(options.isRunning);
    this.#tls = options.tls;
    if (options.metrics) registerPools(options.metrics, 'node', { 'link-buffers': receivePool.memory });
  }

  /**
   * Accepts connections from other nodes. `setting` names the host and port settings in error messages.
   * @throws PORT_IN_USE, BIND_FAILED
   */
  async listen({ host, port, setting }: Address & { readonly setting: string }): Promise<Address> {
    const { self, clock, random, http2 } = this.#options;
    const acceptLink = (socket: Socket): void => {
      new InboundLink(socket, `${socket.remoteAddress}:${socket.remotePort}`, {
        self,
        clock,
        random,
        services: this.#services,
        peerCheck: this.#options.peerCheck,
        called: (hello) => this.#options.called?.(hello),
        refused: (peer, why) => this.#refused(peer, why),
      });
    };
    const accept = (socket: Socket): void => {
      socket.setNoDelay(true);
      if (http2 === undefined) acceptLink(socket);
      else detectHttp2(socket, clock, (isHttp2) => (isHttp2 ? http2(socket) : acceptLink(socket)));
    };
    const server =
      this.#tls === undefined
        ? createServer(accept)
        : createTlsServer(
            {
              ...this.#tls,
              requestCert: true,
              rejectUnauthorized: true,
              handshakeTimeout: 5000,
              ...(http2 && { ALPNProtocols: ['h2'] }),
            },
            accept,
          );
    server.maxConnections = MAX_CONNECTIONS;
    // this includes sockets that are still in the TLS handshake
    server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
    });
    server.on('tlsClientError', (error: Error, socket: Socket) => {
      this.#refused(`${socket.remoteAddress}`, error);
      // Node reports a handshake timeout but leaves the socket open, where it would count towards MAX_CONNECTIONS
      // forever
      socket.destroy();
    });
    await new Promise<void>((resolve, reject) => {
      server.once('error', (cause: NodeJS.ErrnoException) => reject(bindError({ host, port, setting }, cause)));
      server.listen({ host, port }, resolve);
    });
    server.on('error', () => {}); // accept errors are transient; the port stays bound
    this.#server = server;
    const bound = server.address();
    return { host, port: typeof bound === 'object' && bound !== null ? bound.port : port };
  }

  /** Applies to new connections. */
  useTls(context: SecureContextOptions): void {
    this.#tls = context;
    // the server is a TLS server unless `tls` was omitted
    (this.#server as TlsServer | undefined)?.setSecureContext(context);
  }

  call(node: number, service: string, request: Body, options: LinkCallOptions = {}): Promise<Uint8Array> {
    if (this.#isClosed) return Promise.reject(new StorageError('CLOSED', 'the node is stopping', { where: service }));
    if (node === this.#options.self.node) return this.#callLocal(service, request, options);
    const lane = laneOf(options.bulk ?? bytesOf(request) > SMALL_BYTES, options.instance);
    return this.#link(node, lane).call(service, request, options);
  }

  callWithParts(
    node: number,
    service: string,
    parts: readonly Uint8Array[],
    options?: CallOptions,
  ): Promise<Uint8Array> {
    return this.call(node, service, parts, options);
  }

  /**
   * Calls over dedicated connections, so that pings do not queue behind requests that the other node is slow to answer.
   */
  get pings(): Pick<Nodes, 'call' | 'serve'> {
    return {
      call: (node, service, request, options) =>
        this.#isClosed ? this.call(node, service, request) : this.#link(node, 'pings').call(service, request, options),
      serve: (service, handler) => this.serve(service, handler),
    };
  }

  /** Calls whichever node is at an address, for callers that do not know the nodes yet. */
  async callAt(address: Address, service: string, request: Body, options: CallOptions = {}): Promise<Uint8Array> {
    // no logging: the caller gets the error, and may be trying many addresses
    const link = new Link({
      ...this.#options,
      logger: silentLogger,
      to: undefined,
      address: () => address,
      tls: () => this.#tls,
    });
    try {
      return await link.call(service, request, options);
    } finally {
      link.close();
    }
  }

  /** Sends a one-way message without a delivery guarantee. @returns false if it was dropped */
  send(node: number, service: string, message: Body, options: { readonly bulk?: boolean } = {}): boolean {
    return !this.#isClosed && this.#link(node, laneOf(options.bulk)).send(service, message);
  }

  /** Connects in advance, since {@link send} drops messages while there is no connection. */
  prepare(node: number): void {
    if (!this.#isClosed) this.#link(node, 'main').prepare();
  }

  /**
   * Returns `undefined` if a request of this size would be sent or rejected immediately. Otherwise wait for the promise
   * and check again.
   */
  ready(
    node: number,
    bytes: number,
    options: { readonly bulk?: boolean; readonly instance?: string } = {},
  ): Promise<void> | undefined {
    return this.#links.get(nameOf(node, laneOf(options.bulk, options.instance)))?.ready(bytes);
  }

  /** Why the last connection to a node failed, until there is a new one. */
  lastError(node: number): string | undefined {
    return this.#links.get(nameOf(node, 'main'))?.lastError;
  }

  serve(service: string, handler: Handler): () => void {
    return this.#services.serve(service, handler);
  }

  serveBorrowed(service: string, handler: Handler): () => void {
    return this.#services.serveBorrowed(service, async (request, from, call) => {
      const response = await handler(request, from, call);
      // a local caller passes its own memory
      if (from !== this.#options.self.node) receivePool.give(request);
      return response;
    });
  }

  /** Registers a receiver for messages sent with {@link send}. */
  receive(service: string, receiver: Receiver): () => void {
    return this.#services.receive(service, receiver);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const link of this.#links.values()) link.close();
    const server = this.#server;
    const closed = new Promise<void>((resolve) => (server === undefined ? resolve() : server.close(() => resolve())));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  /** Rate-limits the log message, because rejected peers retry, some a hundred times a second. */
  #refused(peer: string, err: Error): void {
    const { clock, logger } = this.#options;
    const now = clock.monotonic();
    if (this.#isClosed || now - this.#refusedAt < REFUSAL_LOG_INTERVAL_MS) return;
    this.#refusedAt = now;
    logger.warn(
      { peer, err },
      'a connection for other nodes was refused; further refusals are not logged for a minute',
    );
  }

  #link(node: number, lane: Lane): Link {
    const name = nameOf(node, lane);
    let link = this.#links.get(name);
    if (link === undefined) {
      const { address, logger } = this.#options;
      this.#forgetDeparted();
      link = new Link({
        ...this.#options,
        to: node,
        onDisconnect: () => this.#options.lost?.(node),
        address: () => address(node),
        tls: () => this.#tls,
        // all lanes disconnect when the node fails, so only one logs it
        logger: lane === 'main' ? logger : silentLogger,
      });
      this.#links.set(name, link);
    }
    return link;
  }

  /** Drops the links to nodes that have no address, which would otherwise pile up as disposable brokers come and go. */
  #forgetDeparted(): void {
    for (const [name, link] of this.#links)
      if (link.isIdle && this.#options.address(Number.parseInt(name, 10)) === undefined) this.#links.delete(name);
  }

  #callLocal(service: string, request: Body, { timeoutMs = 10_000, signal }: CallOptions): Promise<Uint8Array> {
    const { clock, self } = this.#options;
    if (signal?.aborted) return Promise.reject(new StorageError('ABORTED', 'the call was aborted', { where: service }));
    const end = new AbortController();
    return new Promise((resolve, reject) => {
      const fail = (code: 'TIMEOUT' | 'ABORTED', message: string): void => {
        end.abort();
        reject(new StorageError(code, message, { where: service, outcome: 'unknown' }));
      };
      const abort = (): void => fail('ABORTED', 'the call was aborted');
      const timer = clock.timer(timeoutMs, () => fail('TIMEOUT', `no answer in ${timeoutMs} ms`));
      signal?.addEventListener('abort', abort);
      const call = { session: self.session, signal: end.signal, room: async () => {} };
      handleLocally(this.#services, service, request, call, self.node)
        .then(resolve, reject)
        .finally(() => {
          timer.cancel();
          signal?.removeEventListener('abort', abort);
        });
    });
  }
}

/** The traffic classes. Each has its own connection to each node. */
type Lane = 'main' | 'bulk' | 'pings' | `instance ${string}`;

function laneOf(bulk = false, instance?: string): Lane {
  if (instance !== undefined) return `instance ${instance}`;
  return bulk ? 'bulk' : 'main';
}

function nameOf(node: number, lane: Lane): string {
  return `${node} ${lane}`;
}
