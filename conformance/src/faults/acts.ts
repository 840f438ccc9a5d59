import type { IngestOptions, SegmentCheckpoint, SegmentId, SegmentWriter, StorageEngine } from '@robustmq/core';
import type { RecordedLog } from '@robustmq/core/internal/testing';
import { parseBatches, type Stored } from '../batches.ts';
import { chunks } from '../checks/segments.ts';

/** One call on an engine. `end` holds its result once it has returned. */
export type EngineCall =
  | {
      readonly does: 'create';
      readonly id: SegmentId;
      readonly base: number;
      readonly epoch: number;
      readonly state: Uint8Array;
    }
  | { readonly does: 'append'; readonly id: SegmentId; readonly batches: readonly Stored[] }
  | { readonly does: 'checkpoint'; readonly id: SegmentId; readonly checkpoint: SegmentCheckpoint }
  | { readonly does: 'seal'; readonly id: SegmentId; end?: number }
  | { readonly does: 'recover'; readonly id: SegmentId; readonly epoch: number; end?: number }
  | {
      readonly does: 'ingest';
      readonly id: SegmentId;
      readonly base: number;
      readonly end: number;
      readonly state: Uint8Array;
      readonly batches: readonly Stored[];
    }
  | { readonly does: 'delete'; readonly id: SegmentId };

/** The marker that {@link CallRecorder} puts into the recording at the start and end of a call. */
export interface CallMark {
  readonly act: number;
  readonly done: boolean;
}

/** Calls an engine and marks the start and end of each call in the recording of its file operations. */
export class CallRecorder {
  readonly acts: EngineCall[] = [];
  readonly #log: RecordedLog;
  #current: StorageEngine | undefined;

  constructor(log: RecordedLog) {
    this.#log = log;
  }

  get #engine(): StorageEngine {
    if (this.#current === undefined) throw new Error('no engine is open yet');
    return this.#current;
  }

  /** Continues with another instance on the same disk. */
  use(engine: StorageEngine): void {
    this.#current = engine;
  }

  async create(id: SegmentId, options: { base: number; epoch: number; state?: Uint8Array }): Promise<SegmentWriter> {
    const { state = Buffer.from(`state of ${id}`) } = options;
    const { base, epoch } = options;
    return await this.#record({ does: 'create', id, base, epoch, state }, () =>
      this.#engine.create(id, { base, epoch, state, config: {} }),
    );
  }

  async append(id: SegmentId, writer: SegmentWriter, batches: readonly Uint8Array[]): Promise<void> {
    const { end: base } = writer.offsets();
    await this.#record({ does: 'append', id, batches: batches.flatMap(parseBatches) }, () =>
      writer.append(batches, { base }),
    );
  }

  /** Takes a checkpoint at the committed offset, if the writer supports checkpoints. */
  async checkpoint(id: SegmentId, writer: SegmentWriter, stateBytes: number): Promise<void> {
    const { committed: at } = writer.offsets();
    const checkpoint = { at, state: Buffer.alloc(stateBytes, `checkpoint ${at} of ${id}`) };
    if (writer.checkpoint !== undefined)
      await this.#record({ does: 'checkpoint', id, checkpoint }, async () => writer.checkpoint?.(checkpoint));
  }

  async seal(id: SegmentId, writer: SegmentWriter): Promise<number> {
    const act: EngineCall = { does: 'seal', id };
    return await this.#record(act, async () => {
      act.end = (await writer.seal()).end;
      return act.end;
    });
  }

  async recover(id: SegmentId, epoch: number): Promise<number> {
    const act: EngineCall = { does: 'recover', id, epoch };
    return await this.#record(act, async () => {
      act.end = (await this.#engine.recover(id, { epoch })).end;
      return act.end;
    });
  }

  async ingest(id: SegmentId, options: Omit<IngestOptions, 'state'>, parts: readonly Uint8Array[]): Promise<void> {
    const { base, end } = options;
    const state = Buffer.from(`state of ${id}`);
    await this.#record({ does: 'ingest', id, base, end, state, batches: parts.flatMap(parseBatches) }, () =>
      this.#engine.ingest(id, { ...options, state }, chunks(...parts)),
    );
  }

  async delete(id: SegmentId): Promise<void> {
    await this.#record({ does: 'delete', id }, () => this.#engine.delete(id));
  }

  async #record<T>(act: EngineCall, work: () => Promise<T>): Promise<T> {
    const number = this.acts.push(act) - 1;
    this.#log.mark({ act: number, done: false });
    const result = await work();
    this.#log.mark({ act: number, done: true });
    return result;
  }
}
