/**
 * Fetch sessions (KIP-227): requests and responses list only the partitions that have changed. A connection has at most
 * one, which ends with it. Clients start a new session after any disconnect, and no other client can use it.
 * A client without sessions gets one without an id, so that it too pays little for its idle partitions.
 */
import { runSteps, type Steps } from '@robustmq/broker-common/internal/net';
import { Condition, type MemoryShare, type Pace } from '@robustmq/core/internal/runtime';
import type { RequestContext } from '../api/api.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import type { FetchedPartition, FetchedTopic, Request } from './partition-fetch.ts';
import { PartitionSet } from './partition-set.ts';

const MAX_INT32 = 0x7fff_ffff;
const TOPIC_IDS_SINCE_VERSION = 13;
/** How often a session checks its idle topics, so that their consumer learns of a revoked permission. */
const RECHECK_MS = 1000;

/** @returns the request's session, which the caller must release, or an error code */
export function acquireSession(request: Request, context: RequestContext): Steps<FetchSession | number> {
  const { fetches } = context;
  const own = fetches.session instanceof ConnectionSession ? fetches.session : new ConnectionSession(context.signal);
  fetches.session = own;
  return request.sessionEpoch > 0 ? own.resume(request, context) : own.start(request, context);
}

class ConnectionSession {
  #session: FetchSession | undefined;

  constructor(signal: AbortSignal) {
    signal.addEventListener('abort', () => this.#close(), { once: true });
  }

  *start(request: Request, context: RequestContext): Steps<FetchSession> {
    const { signal, pace, services, version } = context;
    const wantsId = request.sessionEpoch === 0;
    const kept = this.#session;
    const replacesKept = wantsId || kept === undefined || kept.id === 0 || kept.id === request.sessionId;
    if (replacesKept && kept?.isInUse) this.#close();
    const session = (replacesKept && this.#session) || new FetchSession(context);
    if (replacesKept) this.#session = session;
    session.isInUse = true;
    session.id = wantsId ? 1 + Math.floor(services.random.next() * MAX_INT32) : 0;
    session.epoch = 1;
    session.usesTopicIds = version >= TOPIC_IDS_SINCE_VERSION;
    session.listed = yield* session.partitions.apply(request, pace);
    yield session.recheck(request, context);
    if (!replacesKept) session.close();
    else if (signal.aborted || !session.listed?.length || !session.reserve()) this.#close();
    return session;
  }

  *resume(request: Request, context: RequestContext): Steps<FetchSession | number> {
    const { pace, version } = context;
    // a pipelined request builds on the previous response
    if (this.#session?.isInUse) yield this.#session.released.wait();
    const session = this.#session;
    if (session?.id !== request.sessionId || session.id === 0) return ERRORS.FETCH_SESSION_ID_NOT_FOUND;
    if (session.epoch !== request.sessionEpoch) return ERRORS.INVALID_FETCH_SESSION_EPOCH;
    if (session.usesTopicIds !== version >= TOPIC_IDS_SINCE_VERSION) return ERRORS.FETCH_SESSION_TOPIC_ID_ERROR;
    session.isInUse = true;
    session.epoch = (session.epoch % MAX_INT32) + 1;
    const { partitions } = session;
    yield* partitions.apply(request, pace);
    if (request.forgottenTopicsData.length > 0) yield* partitions.forget(request.forgottenTopicsData, pace);
    yield session.recheck(request, context);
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
  /** 0 if the client must send full requests. */
  id = 0;
  /** Of the next request. */
  epoch = 1;
  usesTopicIds = false;
  readonly partitions: PartitionSet = new PartitionSet();
  /** The partitions of the current request, if it is a full one. */
  listed: readonly FetchedPartition[] | undefined;
  isInUse = false;
  readonly released: Condition = new Condition();
  isClosed = false;
  readonly #memory: MemoryShare;
  readonly #pace: Pace;
  #reservedBytes = 0;
  #isolationLevel = 0;
  #checkedAt = 0;

  constructor({ services, pace }: RequestContext) {
    this.#memory = services.fetchSessionMemory;
    this.#pace = pace;
  }

  /** Wakes the partitions whose answer may have changed although their shard has not. */
  recheck({ isolationLevel }: Request, context: RequestContext): Promise<void> | undefined {
    const { clock, storage } = context.services;
    const now = clock.monotonic();
    const wakesAll = isolationLevel !== this.#isolationLevel || storage.placement.isIsolated();
    if (!wakesAll && this.listed === undefined && now - this.#checkedAt < RECHECK_MS) return undefined;
    this.#checkedAt = now;
    this.#isolationLevel = isolationLevel;
    return this.partitions.watch.hasWatched ? this.#wake(context, wakesAll) : undefined;
  }

  #wake(context: RequestContext, wakesAll: boolean): Promise<void> | undefined {
    const isSelected = (topic: FetchedTopic): boolean => wakesAll || isFailure(readableTopic(context, 'read', topic));
    return runSteps(this.partitions.wake(context.pace, isSelected)) ?? undefined;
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
    this.released.notifyAll();
    this.isInUse = false;
    this.listed = undefined;
    if (this.isClosed) this.close();
  }

  close(): void {
    this.id = 0;
    this.isClosed = true;
    if (this.isInUse) return;
    this.#memory.give(this.#reservedBytes);
    this.#reservedBytes = 0;
    if (this.partitions.watch.hasWatched) void runSteps(this.partitions.wake(this.#pace));
  }
}
