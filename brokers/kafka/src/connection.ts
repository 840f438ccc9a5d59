import { type ClientLog, TimeBudget } from '@robustmq/broker-common/internal/net';
import { describeError, RobustError, type Timer } from '@robustmq/core';
import { SlowAppendTimer } from '@robustmq/core/internal/broker';
import { LinkedQueue, type Receiver } from '@robustmq/core/internal/runtime';
import type { Identity } from './access/identity.ts';
import type { ApiRegistry } from './api/registry.ts';
import { KafkaProtocolError, malformed } from './errors.ts';
import { RecentFetches } from './fetch/recent-fetches.ts';
import { ADMISSION_BYTES, Frames } from './frames.ts';
import { OffsetResets } from './groups/offset-resets.ts';
import { InstanceMix } from './instance-mix.ts';
import type { CloseReason } from './metrics.ts';
import type { RequestHost, Slot } from './pending-request.ts';
import { RecentFailures } from './produce/recent-failures.ts';
import { PRODUCE_KEY, RequestDispatcher } from './request-dispatcher.ts';
import { RequestOrder } from './request-order.ts';
import type { ResponseBuffers } from './response-buffers.ts';
import type { Endpoint, Services } from './services.ts';
import { ShareSessions } from './share/share-session.ts';

/** The socket operations that a connection needs. */
export interface ConnectionPort {
  /**
   * Sends the parts during this event loop turn. Once they are written, `heldBytes` are released from the output
   * account and `buffers` are released. `isLast`: no other response can follow in this turn, so there is nothing to
   * wait for.
   */
  write(parts: readonly Uint8Array[], heldBytes: number, isLast: boolean, buffers?: ResponseBuffers): void;
  /** Pauses or resumes reading from the socket. */
  setReading(reading: boolean): void;
  /** Closes the connection, after sending pending writes if `flush` is set. */
  close(flush: boolean): void;
}

/**
 * The minimum rate at which a request must arrive after a grace period. The grace period is shorter if memory is
 * reserved for the request.
 */
const MIN_BYTES_PER_MS = 64;
const ARRIVAL_GRACE_MS = 30_000;
const RESERVED_ARRIVAL_GRACE_MS = 10_000;
/** How long a client may take to read the remaining responses after its connection is closed. */
const LINGER_MS = 10_000;
/** How long the remaining requests of a disconnected producer may wait for storage. */
const REMAINING_REQUESTS_TIMEOUT_MS = 30_000;

/** How long requests in flight may take once the node is isolated: long enough for an fsync of its local disk. */
const ISOLATED_GRACE_MS = 500;

/**
 * Up to this many pipelined Produce requests, each started within `CHEAP_MS`, are processed without checking whether
 * the connection should yield to others.
 */
const MAX_CHEAP_REQUESTS = 256;
const CHEAP_MS = 2;

/**
 * The request size limit before login, like Kafka's `sasl.server.max.receive.size`. Unauthenticated clients must not
 * use up the memory for producers.
 */
const MAX_LOGIN_BYTES = 512 * 1024;

/**
 * The limits on requests in flight unless `maxInFlightPerConnection` is set. Between the two, only Produce requests are
 * started, because their memory is accounted for.
 */
const MAX_UNACCOUNTED_REQUESTS = 16;
const MAX_PRODUCE_REQUESTS = 256;
/** The fraction of the request memory within which those extra requests are started. */
const EXTRA_REQUESTS_MEMORY = 0.5;
/** An estimate of the objects and promises that an extra request holds besides its frame. */
const REQUEST_OVERHEAD_BYTES = 8192;

const NO_FRAME = Buffer.alloc(0);
const NO_PARTS: readonly Uint8Array[] = [];

/** The shared services plus the API handlers. */
export interface ConnectionServices extends Services {
  readonly apis: ApiRegistry;
}

/**
 * The protocol state of one client connection, independent of its socket. Requests are started in order, up to a
 * concurrency limit, and answered in order. Under backpressure (node memory, a shard's credit, too many requests in
 * flight, unread responses) no request is started and the socket is not read.
 */
export class Connection implements Receiver {
  readonly #services: ConnectionServices;
  readonly #port: ConnectionPort;
  readonly #log: ClientLog;
  readonly #host: RequestHost;
  readonly #dispatcher: RequestDispatcher;
  readonly #frames: Frames;
  readonly #budget: TimeBudget;
  readonly #order: RequestOrder;
  readonly #slots = new LinkedQueue<Slot>();
  /** The slots with a Produce request that is not done. */
  #pendingProduces = 0;
  #cheapRequests = 0;
  /** Record bytes in responses that have not been passed to the port yet. */
  #heldBytes = 0;
  /** Bytes in the memory account for the request that is arriving. */
  #admittedBytes = 0;
  #outputFull = false;
  #waitsForMemory = false;
  #pumping = false;
  #reading = true;
  #draining = false;
  #closed = false;
  /** Limits how long the remaining requests of a disconnected acks=0 producer may run. */
  #remainingRequestsTimer: Timer | undefined;
  #abort: AbortController | undefined;
  #lastActive: number;
  #frameSince = 0;
  /** When a request last completed, or started with none in flight. */
  #progressAt = 0;
  #slowStoreTimer: SlowAppendTimer | undefined;

  constructor(
    services: ConnectionServices,
    port: ConnectionPort,
    peer: {
      readonly identity: Identity;
      readonly endpoint: Endpoint;
      readonly listener?: string;
      readonly host?: string;
      readonly log: ClientLog;
    },
  ) {
    this.#services = services;
    this.#port = port;
    this.#log = peer.log;
    this.#budget = new TimeBudget(services.clock);
    this.#order = new RequestOrder(this.#budget, () => this.#pump());
    this.#host = {
      services,
      identity: peer.identity,
      endpoint: peer.endpoint,
      listener: peer.listener,
      logger: peer.log,
      clientHost: peer.host ?? '',
      signal: () => this.#signal(),
      order: this.#order,
      instances: new InstanceMix(services.clock),
      fetches: new RecentFetches(),
      failures: new RecentFailures(),
      resets: new OffsetResets(),
      shareSessions: new ShareSessions(),
      disconnectIsolated: () => this.close('isolated'),
      holdOutput: (slot, bytes) => {
        slot.heldBytes += bytes;
        this.#heldBytes += bytes;
        services.output.hold(bytes);
      },
    };
    this.#dispatcher = new RequestDispatcher(this.#host, services.apis, peer.log, {
      settle: (slot, parts) => this.#settle(slot, parts),
      refuse: (why) => this.close('refused', why),
      fail: (error) => this.#fail(error),
    });
    this.#frames = new Frames(services.settings.maxRequestBytes, services.frames);
    this.#lastActive = services.clock.monotonic();
  }

  get clientId(): string {
    return this.#log.clientId ?? '';
  }

  get inFlight(): number {
    return this.#slots.size;
  }

  receive(chunk: Buffer, isBorrowed = false): void {
    if (this.#closed) return;
    this.#arrived(chunk.length);
    this.#frames.push(chunk, isBorrowed);
    this.#pump();
    this.#frames.copyBorrowed();
  }

  get room(): Buffer | undefined {
    return this.#frames.room;
  }

  filled(bytes: number): void {
    if (this.#closed) return;
    this.#arrived(bytes);
    this.#frames.filled(bytes);
    this.#pump();
  }

  #arrived(bytes: number): void {
    this.#lastActive = this.#services.clock.monotonic();
    this.#services.metrics.bytesIn.value += bytes;
    if (!this.#frames.partial) this.#frameSince = this.#lastActive;
  }

  /**
   * Called when pending output exceeds the limit and again when the client has caught up. May be called from within a
   * write.
   */
  outputFull(full: boolean): void {
    this.#lastActive = this.#services.clock.monotonic();
    this.#outputFull = full;
    if (!full) this.#pump();
  }

  /** Stops accepting requests and closes once those in flight are answered. Waiting fetches return immediately. */
  drain(): void {
    this.#draining = true;
    this.#abort?.abort();
    this.#finishDrain();
  }

  /**
   * Called when this node becomes isolated. Requests in flight may be waiting for unreachable nodes and block the ones
   * behind them. If they do not finish soon, the connection is closed and the client retries elsewhere.
   */
  isolated(): void {
    const newest = this.#slots.last;
    if (newest === undefined) return;
    this.#services.clock.timer(ISOLATED_GRACE_MS, () => {
      if (this.#slots.toArray().includes(newest)) this.close('isolated');
    });
  }

  /**
   * Called when the socket has ended, which TLS reports even while reading is paused. An acks=0 producer considers
   * everything it sent delivered, so its remaining requests are still processed. Other clients resend theirs.
   */
  hungUp(): void {
    if (!this.#dispatcher.wantsNoAcks) this.close('client');
    if (this.#closed) return;
    this.#remainingRequestsTimer ??= this.#services.clock.timer(REMAINING_REQUESTS_TIMEOUT_MS, () =>
      this.close('client'),
    );
    this.outputFull(false);
  }

  /** Closes an idle or stalled connection. Called periodically by the shared sweep. */
  expire(now: number): void {
    if (this.#closed) {
      // the connection is closed, but the client is not reading the remaining output
      if (now - this.#lastActive > LINGER_MS) this.#port.close(false);
      return;
    }
    const { idleTimeoutMs } = this.#services.settings;
    const grace = this.#admittedBytes > 0 ? RESERVED_ARRIVAL_GRACE_MS : ARRIVAL_GRACE_MS;
    const allowed = grace + this.#frames.availableBytes / MIN_BYTES_PER_MS;
    const expecting = this.#frames.partial && (this.#reading || (this.#outputFull && this.#admittedBytes > 0));
    if (expecting && now - this.#frameSince > allowed) this.close('stalled', 'a request did not arrive in time');
    else if (now - this.#lastActive > idleTimeoutMs && (this.#slots.size === 0 || this.#outputFull))
      this.close('idle', `idle for ${idleTimeoutMs} ms`);
  }

  /** Closes the connection and releases its memory. Idempotent. */
  close(reason: CloseReason, why?: string): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#remainingRequestsTimer?.cancel();
    this.#slowStoreTimer?.cancel();
    this.#lastActive = this.#services.clock.monotonic();
    this.#services.metrics.disconnects[reason].value++;
    if (why !== undefined) this.#log.info({ why }, `closing a Kafka connection: ${reason}`);
    this.#abort?.abort();
    this.#services.memory.give(this.#admittedBytes);
    for (const slot of this.#slots.toArray()) if (slot.done) this.#services.output.release(slot.heldBytes);
    this.#port.close(reason !== 'client' && reason !== 'error');
  }

  /** Starts requests while there is capacity for them. */
  #pump(): void {
    // a synchronous handler re-enters this method; the outer loop continues
    if (this.#pumping || this.#closed) return;
    this.#pumping = true;
    try {
      let needsMoreData = false;
      while (!this.#closed && !needsMoreData && this.#canStartRequest()) {
        const frame = this.#frames.next(this.#admit, this.#host.identity.expectsRawToken ? 1 : undefined);
        if (frame === 'full') break;
        if (frame === 'more') needsMoreData = true;
        else {
          const slot = this.#startRequest(frame);
          if (this.#frames.partial) this.#yieldToOthers(slot);
        }
      }
      if (this.#remainingRequestsTimer !== undefined && needsMoreData && this.#slots.size === 0) this.close('client');
      // pause the socket only when part of the next request is buffered and cannot be processed
      if (!this.#closed) this.#setReading(needsMoreData || !this.#frames.partial);
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#pumping = false;
    }
  }

  /**
   * Yields to other connections between pipelined requests. Ordinary producers are exempt, because they wait for the
   * disk anyway.
   */
  #yieldToOthers(taken: Slot): void {
    const wasCheap = taken.isProduce && this.#services.clock.monotonic() - this.#frameSince < CHEAP_MS;
    if (wasCheap && ++this.#cheapRequests < MAX_CHEAP_REQUESTS) return;
    this.#cheapRequests = 0;
    void this.#budget.betweenRequests()?.then(this.#order.hold());
  }

  #canStartRequest(): boolean {
    return (
      !this.#order.isHeld &&
      !this.#outputFull &&
      this.#heldBytes <= (this.#services.output.isFull ? 0 : this.#services.settings.maxOutputBytesPerConnection) &&
      !this.#waitsForMemory &&
      !this.#draining &&
      this.#slots.size < (this.#services.settings.maxInFlightPerConnection || MAX_PRODUCE_REQUESTS)
    );
  }

  /**
   * Reserves memory for an incoming request. Small requests other than Produce need no reservation: when a stalled disk
   * makes producers use up the request memory, other clients must still be able to fetch and query state.
   * @returns false if the request must wait, for memory or for earlier requests
   */
  readonly #admit = (bytes: number, apiKey: number): boolean => {
    if (this.#slots.size >= MAX_UNACCOUNTED_REQUESTS && this.#services.settings.maxInFlightPerConnection === 0)
      return apiKey === PRODUCE_KEY && this.#admitExtra(bytes + REQUEST_OVERHEAD_BYTES);
    if (apiKey !== PRODUCE_KEY && this.#order.hasDeferred) return false;
    if (apiKey !== PRODUCE_KEY && bytes <= ADMISSION_BYTES) return true;
    if (bytes > MAX_LOGIN_BYTES && this.#host.identity.principal === undefined)
      throw malformed(`a request of ${bytes} bytes before the login, the limit is ${MAX_LOGIN_BYTES}`);
    if (!this.#services.memory.tryTake(bytes)) {
      this.#awaitMemory();
      return false;
    }
    this.#admittedBytes = bytes;
    return true;
  };

  /** A refused request is checked again when an earlier one completes. */
  #admitExtra(bytes: number): boolean {
    const { memory } = this.#services;
    if (this.#host.identity.principal === undefined || !this.#isStoreSlow()) return false;
    // a completed request that waits behind another has left the memory account, but still holds its response
    if (this.#pendingProduces < this.#slots.size) return false;
    if (memory.used + bytes > EXTRA_REQUESTS_MEMORY * memory.limit || !memory.tryTake(bytes)) return false;
    this.#admittedBytes = bytes;
    return true;
  }

  /** Extra requests fill an object store's uploads, but lower the throughput on a local disk. */
  #isStoreSlow(): boolean {
    this.#slowStoreTimer ??= new SlowAppendTimer(this.#services.clock, () => this.#pump());
    return !this.#slowStoreTimer.holdsBack(this.#progressAt);
  }

  #setReading(reading: boolean): void {
    if (reading === this.#reading) return;
    this.#reading = reading;
    const now = this.#services.clock.monotonic();
    // time spent paused does not count against the client
    if (reading) this.#frameSince = now;
    else this.#services.metrics.pauses.value++;
    this.#port.setReading(reading);
  }

  #awaitMemory(): void {
    this.#waitsForMemory = true;
    void this.#services.memory.waitForCapacity(this.#frames.expectedBytes).then(() => {
      this.#waitsForMemory = false;
      this.#pump();
    });
  }

  #startRequest(frame: Buffer): Slot {
    this.#frameSince = this.#services.clock.monotonic();
    if (this.#slots.size === 0) this.#progressAt = this.#frameSince;
    const slot: Slot = {
      frame,
      frameBytes: frame.length,
      isProduce: isProduce(frame),
      isFree: false,
      done: false,
      parts: NO_PARTS,
      requestBytes: this.#admittedBytes,
      records: 0,
      recordBytes: 0,
      heldBytes: 0,
      buffers: undefined,
      behind: undefined,
    };
    this.#admittedBytes = 0;
    this.#slots.push(slot);
    if (slot.isProduce) this.#pendingProduces++;
    try {
      this.#dispatcher.start(slot);
      return slot;
    } catch (error) {
      this.#settle(slot, []);
      throw error;
    }
  }

  #signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#closed || this.#draining) this.#abort.abort();
    return this.#abort.signal;
  }

  /** Completes a request: releases its buffer and sends all responses that are next in order. */
  #settle(slot: Slot, parts: readonly Uint8Array[]): void {
    this.#progressAt = this.#services.clock.monotonic();
    if (slot.isProduce && !slot.done) this.#pendingProduces--;
    slot.done = true;
    slot.parts = parts;
    const { memory } = this.#services;
    if (slot.keptFor === undefined) memory.give(slot.requestBytes);
    else void Promise.allSettled(slot.keptFor).then(memory.give.bind(memory, slot.requestBytes));
    if (slot.isFree) this.#services.frames.give(slot.frame);
    slot.frame = NO_FRAME;
    if (this.#closed) {
      this.#services.output.release(slot.heldBytes);
      return;
    }
    for (let next = this.#slots.first; next?.done; next = this.#slots.first) {
      this.#slots.shift();
      this.#heldBytes -= next.heldBytes;
      const isLast = this.#slots.size === 0 && !this.#frames.partial;
      if (next.parts.length > 0) this.#port.write(next.parts, next.heldBytes, isLast, next.buffers);
    }
    this.#finishDrain();
    this.#pump();
  }

  #finishDrain(): void {
    if (this.#draining && this.#slots.size === 0) this.close('shutdown');
  }

  #fail(error: unknown): void {
    if (error instanceof KafkaProtocolError) {
      this.close('invalid', describeError(error));
      return;
    }
    if (error instanceof RobustError && error.retryable) {
      this.close('error', describeError(error));
      return;
    }
    this.#log.error({ err: error }, 'unexpected error on a Kafka connection');
    this.close('error');
  }
}

function isProduce(frame: Buffer): boolean {
  return frame[0] === 0 && frame[1] === PRODUCE_KEY;
}
