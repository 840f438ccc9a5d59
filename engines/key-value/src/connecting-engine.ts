import {
  type CreateOptions,
  describeError,
  type EngineContext,
  type ExistingSegment,
  type IngestOptions,
  type IngestResult,
  isStorageError,
  type MaintainOptions,
  type SegmentReader,
  type SegmentWriter,
  type StorageEngine,
  StorageError,
  type Timer,
} from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { Rest } from './draft.ts';
import type { KeyValueEngine } from './engine.ts';
import { PROBE_INTERVAL_MS } from './health.ts';

/** How long the start waits for the store, whatever `requestTimeoutMs` is. */
const OPEN_WAIT_MS = 5000;

export interface Connector {
  /** Opens the store, checks that it has this incarnation, and fences the node's previous process. */
  connect(incarnation?: string): Promise<KeyValueEngine>;
  /** Closes the store, which also fails a `connect` in progress. */
  release(): Promise<void>;
}

/** Connects to a shared store in the background, and refuses all calls until that has succeeded. */
export class ConnectingEngine implements StorageEngine {
  readonly incarnation: string;
  readonly #ctx: EngineContext;
  readonly #connector: Connector;
  #engine: KeyValueEngine | undefined;
  #failure: unknown = new StorageError('TIMEOUT', 'the store has not answered yet');
  #timer: Timer | undefined;
  #isClosed = false;

  /** @throws only if the store answers in time, with an error that `isFatal` */
  static async open(
    ctx: EngineContext,
    connector: Connector,
    incarnation: string,
    isFatal: (error: unknown) => boolean,
  ): Promise<StorageEngine> {
    const pending = new ConnectingEngine(ctx, connector, incarnation);
    const attempt = pending.#attempt();
    await settlesWithin(ctx.clock, OPEN_WAIT_MS, attempt);
    if (pending.#engine !== undefined) return pending.#engine;
    if (isFatal(pending.#failure)) throw pending.#failure;
    pending.#report();
    void pending.#retryAfter(attempt);
    return pending;
  }

  private constructor(ctx: EngineContext, connector: Connector, incarnation: string) {
    this.#ctx = ctx;
    this.#connector = connector;
    this.incarnation = incarnation;
  }

  async existing(id: string): Promise<ExistingSegment | undefined> {
    return await this.#connected().existing(id);
  }

  async create(id: string, options: CreateOptions): Promise<SegmentWriter> {
    return await this.#connected().create(id, options);
  }

  async recover(id: string, options: { readonly epoch: number }): Promise<{ readonly end: number }> {
    return await this.#connected().recover(id, options);
  }

  async ingest(id: string, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    return await this.#connected().ingest(id, options, batches);
  }

  async openReader(id: string): Promise<SegmentReader> {
    return await this.#connected().openReader(id);
  }

  async delete(id: string): Promise<void> {
    await this.#connected().delete(id);
  }

  async discardTrimmed(id: string, rest: Rest): Promise<void> {
    await this.#connected().discardTrimmed(id, rest);
  }

  async list(options: Parameters<StorageEngine['list']>[0]): Promise<string[]> {
    return await this.#connected().list(options);
  }

  async maintain(options: MaintainOptions): Promise<void> {
    await this.#engine?.maintain(options);
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    return this.#engine?.close() ?? this.#connector.release();
  }

  #connected(): KeyValueEngine {
    if (this.#isClosed) throw new StorageError('CLOSED', 'the engine is closed');
    if (this.#engine !== undefined) return this.#engine;
    // never CORRUPT, which a caller would blame on its segment
    if (isStorageError(this.#failure, 'INSTANCE_CHANGED')) throw this.#failure;
    throw new StorageError('STORE_UNAVAILABLE', describeError(this.#failure), { outcome: 'none' });
  }

  async #attempt(): Promise<void> {
    try {
      this.#engine = await this.#connector.connect(this.incarnation);
    } catch (error) {
      this.#failure = error;
    }
  }

  /** Also retries after finding the wrong store, because the right one may return. */
  async #retryAfter(attempt: Promise<void>): Promise<void> {
    await attempt;
    if (this.#isClosed) return;
    this.#report();
    if (this.#engine === undefined)
      this.#timer = this.#ctx.clock.timer(PROBE_INTERVAL_MS, () => void this.#retryAfter(this.#attempt()));
  }

  #report(): void {
    if (this.#engine === undefined) this.#ctx.health({ status: 'failed', detail: describeError(this.#failure) });
    else this.#ctx.health({ status: 'ok', detail: '' });
  }
}
