import type { CallOptions, SegmentId, SegmentRead } from '@robustmq/core';
import { decodeNodeMessage, encodeNodeMessage, type NodeMessage } from '@robustmq/core/internal/runtime';
import { REPLICA_TIMEOUT_MS, REQUEST_TIMEOUT_MS, RETRY_TIMEOUT_MS } from '../limits.ts';
import { AppendBatcher } from './append-batcher.ts';
import { appendsService } from './append-message.ts';
import type {
  AppendOptions,
  Content,
  FencedCopy,
  FillOptions,
  FillResult,
  Greeting,
  RaiseOptions,
  ReadOptions,
  ReplicaPort,
  Target,
} from './port.ts';

/** Timeout for calls that transfer or read a whole segment. */
const BULK_TIMEOUT_MS = 10 * 60_000;
const READ_TIMEOUT_MS = 10_000;

export interface RemoteReplicaOptions {
  /** Calls the replica's node. See `Nodes.callWithParts`. */
  readonly call: (service: string, parts: readonly Uint8Array[], options: CallOptions) => Promise<Uint8Array>;
  readonly service: string;
  /** Aborts all pending calls. */
  readonly signal: AbortSignal;
}

/**
 * Client for the replica on another node. Remote errors are rethrown. NODE_DOWN and TIMEOUT imply nothing about the
 * state of the copy.
 */
export class RemoteReplica implements ReplicaPort {
  readonly #options: RemoteReplicaOptions;
  readonly #appends: AppendBatcher;
  readonly #retries: AppendBatcher;

  constructor(options: RemoteReplicaOptions) {
    this.#options = options;
    this.#appends = this.#batcher(REPLICA_TIMEOUT_MS);
    this.#retries = this.#batcher(RETRY_TIMEOUT_MS);
  }

  async hello(): Promise<Greeting> {
    return (await this.#call<Greeting>('hello', NO_TARGET, {}, { timeoutMs: REPLICA_TIMEOUT_MS })).json;
  }

  async create(target: Target, { state, ...options }: Content): Promise<void> {
    await this.#call('create', target, options, { pieces: [state], timeoutMs: READ_TIMEOUT_MS });
  }

  append(target: Target, options: AppendOptions, batches: readonly Uint8Array[]): Promise<{ readonly end: number }> {
    return (options.hasTimedOut ? this.#retries : this.#appends).append(target, options, batches);
  }

  async fence(target: Target, options: { readonly term: number }): Promise<FencedCopy> {
    return (await this.#call<FencedCopy>('fence', target, options)).json;
  }

  async raise(target: Target, options: RaiseOptions): Promise<void> {
    await this.#call('raise', target, options, { timeoutMs: READ_TIMEOUT_MS });
  }

  async seal(target: Target, options: { readonly term: number; readonly end: number }): Promise<void> {
    await this.#call('seal', target, options, { timeoutMs: READ_TIMEOUT_MS });
  }

  async fill(target: Target, options: FillOptions): Promise<FillResult> {
    return (await this.#call<FillResult>('fill', target, options, { timeoutMs: BULK_TIMEOUT_MS })).json;
  }

  async read(target: Target, options: ReadOptions): Promise<SegmentRead> {
    const { json, data } = await this.#call<{ next: number }>('read', target, options, { timeoutMs: READ_TIMEOUT_MS });
    return { bytes: data, next: json.next };
  }

  async verify(target: Target, options: { readonly base: number; readonly end: number }): Promise<void> {
    await this.#call('verify', target, options, { timeoutMs: BULK_TIMEOUT_MS });
  }

  async suspect(target: Target, options: { readonly id: SegmentId }): Promise<void> {
    await this.#call('suspect', target, options);
  }

  async size(target: Target): Promise<number> {
    return (await this.#call<{ bytes: number }>('size', target, {})).json.bytes;
  }

  async state(target: Target): Promise<Uint8Array> {
    return (await this.#call('state', target, {}, { timeoutMs: READ_TIMEOUT_MS })).data;
  }

  async search(target: Target, options: { readonly timestamp: number }): Promise<number | undefined> {
    return (await this.#call<{ found?: number }>('search', target, options, { timeoutMs: READ_TIMEOUT_MS })).json.found;
  }

  async delete(target: Target): Promise<void> {
    await this.#call('delete', target, {});
  }

  #batcher(timeoutMs: number): AppendBatcher {
    const { call, signal } = this.#options;
    const service = appendsService(this.#options.service);
    return new AppendBatcher((request) => call(service, request, { timeoutMs, signal }));
  }

  async #call<Json>(
    what: keyof ReplicaPort,
    target: Target,
    options: object,
    {
      pieces = [],
      timeoutMs = REQUEST_TIMEOUT_MS,
    }: { readonly pieces?: readonly Uint8Array[]; readonly timeoutMs?: number } = {},
  ): Promise<NodeMessage<Json>> {
    const { call, service, signal } = this.#options;
    const { copy, storage } = target;
    // copy the pieces, since the caller may reuse their memory
    const request = Buffer.concat(encodeNodeMessage({ what, copy, storage, ...options }, pieces));
    return decodeNodeMessage<Json>(await call(service, [request], { timeoutMs, signal }));
  }
}

const NO_TARGET: Target = { copy: '', storage: '' };
