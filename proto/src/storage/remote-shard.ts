import {
  type AppendResult,
  type ProducerState,
  type ReadOptions,
  type SegmentInfo,
  type Shard,
  type ShardOffsets,
  type ShardRead,
  StorageError,
  type Topic,
  type TransactionEnd,
} from '@robustmq/core';
import type { OwnerPeek, OwnerRoute } from '@robustmq/core/internal/cluster';
import { encodeNodeMessage } from '@robustmq/core/internal/runtime';
import type { Body } from '../frame.ts';
import type { LinkCallOptions, NodeLinks } from '../node-links.ts';
import { decodeMessage, type Json } from './message.ts';
import { APPEND, QUERY, READ } from './services.ts';

const TIMEOUT_MS = 30_000;
/** Timeout for calls in which the owner reads every segment of the shard. */
const FULL_SCAN_TIMEOUT_MS = 10 * 60_000;

/**
 * Proxy for a shard on the node that owns it. If the shard moves, calls fail with NOT_OWNER, which the caller must
 * handle.
 */
export class RemoteShard implements Shard {
  readonly topic: Topic;
  readonly index: number;
  readonly owner: number;
  readonly unavailable: undefined;
  readonly loadedEpoch: undefined;
  readonly #links: NodeLinks;
  readonly #route: OwnerRoute;

  constructor(links: NodeLinks, owner: number, topic: Topic, index: number, route: OwnerRoute) {
    this.#links = links;
    this.owner = owner;
    this.topic = topic;
    this.index = index;
    this.#route = route;
  }

  /** The fields that identify the shard in requests. */
  get name(): Json {
    return { topic: this.topic.id, shard: this.index, epoch: this.#route.epoch };
  }

  async append(batches: readonly Uint8Array[], options: { readonly signal?: AbortSignal } = {}): Promise<AppendResult> {
    const lengths = batches.map(({ length }) => length);
    const { json } = await this.#call(APPEND, encodeNodeMessage({ ...this.name, lengths }, batches), {
      ...options,
      instance: this.topic.settings.engine,
    });
    return json as unknown as AppendResult; // the peer uses the same protocol version
  }

  /** Requests are sent as far as the other node's credit allows, and wait here otherwise. */
  ready(bytes: number): Promise<void> | undefined {
    // the append itself reports connection errors
    return this.#links.ready(this.owner, bytes, { instance: this.topic.settings.engine })?.catch(() => {});
  }

  async read(from: number, { maxBytes, maxWaitMs = 0, isolation, signal }: ReadOptions): Promise<ShardRead> {
    const request = encodeNodeMessage({ ...this.name, from, maxBytes, maxWaitMs, isolation });
    const timeoutMs = TIMEOUT_MS + maxWaitMs;
    const { json, data } = await this.#call(READ, request, { timeoutMs, ...(signal && { signal }) });
    const { next, offsets, aborted } = json as unknown as Pick<ShardRead, 'next' | 'offsets' | 'aborted'>;
    return { chunks: data.length === 0 ? [] : [data], bytes: data.length, next, offsets, aborted };
  }

  /** Always true, because the owner decides whether a read must yield to other reads. */
  isNear(): boolean {
    return true;
  }

  async offsets(): Promise<ShardOffsets> {
    return (await this.#query('offsets')) as ShardOffsets;
  }

  async peek(from: number): Promise<OwnerPeek> {
    return (await this.#query('peek', from)) as OwnerPeek;
  }

  async offsetForTimestamp(
    timestamp: number,
  ): Promise<{ readonly offset: number; readonly timestamp: number } | undefined> {
    return (await this.#query('offsetForTimestamp', timestamp)) as { offset: number; timestamp: number } | undefined;
  }

  async endOffsetForEpoch(epoch: number): Promise<{ readonly epoch: number; readonly end: number }> {
    return (await this.#query('endOffsetForEpoch', epoch)) as { epoch: number; end: number };
  }

  async trim(before: number, isRequested = false): Promise<number> {
    const { json } = await this.#call(
      QUERY,
      encodeNodeMessage({ ...this.name, what: 'trim', with: before, isRequested }),
      {},
    );
    return json.answer as number;
  }

  async segments(): Promise<readonly SegmentInfo[]> {
    return (await this.#query('segments')) as readonly SegmentInfo[];
  }

  async acceptLosses(): Promise<readonly { readonly base: number; readonly end: number }[]> {
    return (await this.#query('acceptLosses', undefined, { timeoutMs: FULL_SCAN_TIMEOUT_MS })) as {
      base: number;
      end: number;
    }[];
  }

  async endTransaction(end: TransactionEnd): Promise<void> {
    await this.#query('endTransaction', end);
  }

  // ---- what only the owner can do

  own(): Promise<void> {
    return this.#refuse();
  }

  confirm(): Promise<void> {
    return this.#refuse();
  }

  copy(): Promise<void> {
    return this.#refuse();
  }

  producers(): readonly ProducerState[] {
    return [];
  }

  expectAgain(): void {}

  async #refuse(): Promise<never> {
    throw new StorageError('NOT_OWNER', `node ${this.owner} owns the shard`, { where: this.#where });
  }

  get #where(): string {
    return `${this.topic.name}/${this.index}`;
  }

  async #query(what: string, argument?: unknown, options: LinkCallOptions = {}): Promise<unknown> {
    const { json } = await this.#call(QUERY, encodeNodeMessage({ ...this.name, what, with: argument }), options);
    return json.answer;
  }

  /**
   * Aborts when the caller does, or when the shard moves: the other node may be dead, and that could otherwise take
   * long to detect.
   */
  async #call(
    service: string,
    request: Body,
    { timeoutMs = TIMEOUT_MS, signal, ...options }: LinkCallOptions,
  ): Promise<ReturnType<typeof decodeMessage>> {
    const { moved } = this.#route;
    const end = new AbortController();
    const abort = (): void => end.abort();
    signal?.addEventListener('abort', abort);
    moved.addEventListener('abort', abort);
    if (signal?.aborted || moved.aborted) abort();
    try {
      return decodeMessage(
        await this.#links.call(this.owner, service, request, { ...options, timeoutMs, signal: end.signal }),
      );
    } catch (cause) {
      if (!moved.aborted || signal?.aborted) throw cause;
      const outcome = cause instanceof StorageError ? cause.outcome : 'unknown';
      throw new StorageError('NOT_OWNER', 'the shard has moved', { where: this.#where, outcome, cause });
    } finally {
      signal?.removeEventListener('abort', abort);
      moved.removeEventListener('abort', abort);
    }
  }
}
