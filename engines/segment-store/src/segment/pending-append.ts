import type { StorageError } from '@robustmq/core';
import type { SegmentTable } from '../segment-table.ts';
import type { Pending, Wal } from '../wal/wal.ts';
import type { WriteBack } from '../write-back.ts';
import { fencedError, type OpenSegment } from './open-segment.ts';

interface AppendServices {
  readonly wal: Wal;
  readonly writeBack: WriteBack;
  readonly table: SegmentTable;
}

/** An accepted append that is not yet durable. */
export class PendingAppend implements Pending {
  end = 0;
  readonly epoch: number;
  readonly batches: readonly Uint8Array[];
  readonly bytes: number;
  readonly base: number;
  readonly result: Promise<{ readonly next: number }>;
  readonly #segment: OpenSegment;
  readonly #services: AppendServices;
  readonly #next: number;
  #resolve: (appended: { readonly next: number }) => void = ignore;
  #reject: (error: StorageError) => void = ignore;

  /** The append starts at `segment.dispatched`. */
  constructor(
    segment: OpenSegment,
    services: AppendServices,
    epoch: number,
    batches: readonly Uint8Array[],
    bytes: number,
    next: number,
  ) {
    this.#segment = segment;
    this.#services = services;
    this.epoch = epoch;
    this.batches = batches;
    this.bytes = bytes;
    this.base = segment.dispatched;
    this.#next = next;
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  /** The WAL must have room. */
  writeToWal(): void {
    const { epoch, base, batches, bytes } = this;
    this.#services.wal.append(this.#segment.number, epoch, base, this.#next - base, batches, bytes, this);
  }

  durable(): void {
    const segment = this.#segment;
    // the segment may have been deleted or have failed meanwhile; core calls `recover` to learn what was applied
    if (segment.deleted) {
      this.#reject(segment.failure ?? fencedError(segment, 'deleted'));
      return;
    }
    segment.log.commit(this.batches, this.#next);
    this.#services.writeBack.committed(segment);
    this.#settle();
  }

  /** Like {@link durable}, after a direct write. A deletion waits for that. */
  durableInFile(): void {
    this.#segment.log.commitInFile(this.batches, this.#next);
    this.#settle();
  }

  failed(error: StorageError): void {
    this.#segment.fail(error);
    this.#reject(error);
  }

  #settle(): void {
    const segment = this.#segment;
    if (segment.dispatched < this.#next) segment.dispatched = this.#next;
    this.#services.table.touch(segment);
    if (segment.failure === undefined || segment.failure.code === 'FENCED') this.#resolve({ next: this.#next });
    else this.#reject(segment.failure);
  }
}

function ignore(): void {}
