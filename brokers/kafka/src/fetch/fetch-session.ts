/**
 * Fetch sessions (KIP-227): requests and responses list only the partitions that have changed. A connection has at most
 * one, which ends with it. Clients start a new session after any disconnect, and no other client can use it.
 */
import type { MemoryShare, Pace } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { ERRORS } from '../error-codes.ts';
import type { Request } from './partition-fetch.ts';
import { PartitionSet } from './partition-set.ts';

const MAX_INT32 = 0x7fff_ffff;
const TOPIC_IDS_SINCE_VERSION = 13;
/** How often idle partitions are checked too, so that their consumer learns of a revoked permission. */
const RECHECK_MS = 5000;

/** By the connection's signal. */
const connections = new WeakMap<AbortSignal, ConnectionSession>();

/** @returns the request's session, which the caller must release, or an error code */
export function acquireSession(request: Request, context: RequestContext): Promise<FetchSession | number> {
  const own = connections.get(context.signal) ?? new ConnectionSession(context.signal);
  return request.sessionEpoch > 0 ? own.resume(request, context) : own.start(request, context);
}

class ConnectionSession {
  #session: FetchSession | undefined;

  constructor(signal: AbortSignal) {
    connections.set(signal, this);
    signal.addEventListener('abort', () => this.#close(), { once: true });
  }

  async start(request: Request, context: RequestContext): Promise<FetchSession> {
    const { signal, pace, services } = context;
    const isWanted = request.sessionEpoch === 0;
    if (isWanted || request.sessionId === this.#session?.id) this.#close();
    const session = new FetchSession(request, context);
    await pace.run(session.partitions.add(request.topics));
    if (!isWanted || signal.aborted || session.partitions.bytes === 0 || !session.reserve()) return session;
    session.id = 1 + Math.floor(services.random.next() * MAX_INT32);
    this.#session = session;
    return session;
  }

  async resume(request: Request, { services, pace, version }: RequestContext): Promise<FetchSession | number> {
    // a pipelined request builds on the previous response
    if (this.#session?.inUse !== undefined) await this.#session.inUse.promise;
    const session = this.#session;
    if (session?.id !== request.sessionId) return ERRORS.FETCH_SESSION_ID_NOT_FOUND;
    if (session.epoch !== request.sessionEpoch) return ERRORS.INVALID_FETCH_SESSION_EPOCH;
    if (session.usesTopicIds !== version >= TOPIC_IDS_SINCE_VERSION) return ERRORS.FETCH_SESSION_TOPIC_ID_ERROR;
    session.inUse = Promise.withResolvers();
    session.epoch = (session.epoch % MAX_INT32) + 1;
    const { partitions } = session;
    await pace.run(partitions.add(request.topics));
    if (request.forgottenTopicsData.length > 0) await pace.run(partitions.forget(request.forgottenTopicsData));
    const now = services.clock.monotonic();
    const isDue = now - session.checkedAt >= RECHECK_MS || services.storage.isIsolated?.() === true;
    if (isDue || session.isolationLevel !== request.isolationLevel) {
      session.checkedAt = now;
      session.isolationLevel = request.isolationLevel;
      await pace.run(partitions.wakeAll());
    }
    if (partitions.bytes === 0) this.#close();
    if (session.reserve()) return session;
    this.#close();
    session.release();
    return ERRORS.FETCH_SESSION_ID_NOT_FOUND;
  }

  #close(): void {
    this.#session?.close();
    this.#session = undefined;
  }
}

export class FetchSession {
  /** 0 if the session ends with the current request. */
  id = 0;
  /** Of the next request. */
  epoch = 1;
  readonly partitions: PartitionSet = new PartitionSet();
  readonly usesTopicIds: boolean;
  isolationLevel: number;
  checkedAt: number;
  inUse: PromiseWithResolvers<void> | undefined = Promise.withResolvers();
  readonly #memory: MemoryShare;
  readonly #pace: Pace;
  #reservedBytes = 0;

  constructor({ isolationLevel }: Request, { services, version, pace }: RequestContext) {
    this.usesTopicIds = version >= TOPIC_IDS_SINCE_VERSION;
    this.isolationLevel = isolationLevel;
    this.checkedAt = services.clock.monotonic();
    this.#memory = services.fetchSessionMemory;
    this.#pace = pace;
  }

  /** @returns whether the partitions fit in the memory for sessions */
  reserve(): boolean {
    const memory = this.#memory;
    const more = this.partitions.bytes - this.#reservedBytes;
    if (more <= 0) memory.give(-more);
    else if (memory.used + more > memory.limit || !memory.tryTake(more)) return false;
    this.#reservedBytes += more;
    return true;
  }

  /** Ends the current request. */
  release(): void {
    this.inUse?.resolve();
    this.inUse = undefined;
    if (this.id === 0) this.close();
  }

  close(): void {
    this.id = 0;
    if (this.inUse !== undefined) return;
    this.#memory.give(this.#reservedBytes);
    this.#reservedBytes = 0;
    if (!this.partitions.watch.isEmpty) void this.#pace.run(this.partitions.wakeAll());
  }
}
