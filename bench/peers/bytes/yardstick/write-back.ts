import assert from 'node:assert';
import fs from 'node:fs';
import { promisify } from 'node:util';
import { alignedBuffer, BLOCK_BYTES, wholeBlocks } from './direct-io.ts';
import { LOG_BYTES, type Log, RING_BYTES } from './log.ts';
import type { Partition } from './partition.ts';

const STAGE_BYTES = 4 << 20;
const [write, fdatasync] = [promisify(fs.write), promisify(fs.fdatasync)];

/** Copies durable batches to their partitions' files in rounds, which frees the ring and the log's files. */
export class WriteBack {
  readonly #log: Log;
  /** One for each write in flight. */
  readonly #stages = [alignedBuffer(STAGE_BYTES), alignedBuffer(STAGE_BYTES)];
  readonly #unsynced = new Set<Partition>();
  #queued: Partition[] = [];
  #synced = 0;
  #round: Promise<void> | undefined;

  constructor(log: Log) {
    this.#log = log;
  }

  add(partition: Partition): void {
    if (!partition.isQueued) this.#queued.push(partition);
    partition.isQueued = true;
  }

  startIfDue(): void {
    if (this.#round !== undefined || this.#log.durable - this.#log.freed < RING_BYTES / 4) return;
    this.#round = this.#run().then(() => {
      this.#round = undefined;
      this.startIfDue();
    });
  }

  /** Resolves when the partitions' files are not in use. */
  async forget(partitions: readonly Partition[]): Promise<void> {
    while (this.#round !== undefined) await this.#round;
    const gone = new Set(partitions);
    this.#queued = this.#queued.filter((partition) => !gone.has(partition));
    for (const partition of gone) this.#unsynced.delete(partition);
  }

  async #run(): Promise<void> {
    const { durable } = this.#log;
    const jobs = this.#queued.splice(0).map((partition) => {
      partition.isQueued = false;
      this.#unsynced.add(partition);
      return { partition, end: partition.committed };
    });
    await this.#forEach(jobs, ({ partition, end }, stage) => this.#write(partition, end, stage));
    if (durable - this.#synced > LOG_BYTES / 2) {
      await this.#forEach([...this.#unsynced], ({ writeFile }) => fdatasync(writeFile));
      this.#unsynced.clear();
      this.#synced = durable;
    }
    this.#log.free(durable);
  }

  async #forEach<T>(items: readonly T[], work: (item: T, stage: Buffer) => Promise<void>): Promise<void> {
    const remaining = items.values();
    await Promise.all(
      this.#stages.map(async (stage) => {
        for (const item of remaining) await work(item, stage);
      }),
    );
  }

  async #write(partition: Partition, limit: number, stage: Buffer): Promise<void> {
    while (partition.written < limit) {
      const first = partition.written;
      const end = partition.endWithin(first, limit, STAGE_BYTES - BLOCK_BYTES);
      const start = partition.startOf(first);
      const repeated = partition.lastBlock.copy(stage, 0, 0, start % BLOCK_BYTES);
      const filled = repeated + partition.startOf(end) - start;
      partition.copy(this.#log.ring, first, end, stage, repeated);
      stage.copy(partition.lastBlock, 0, filled - (filled % BLOCK_BYTES), filled);
      const { bytesWritten } = await write(partition.writeFile, stage, 0, wholeBlocks(filled), start - repeated);
      assert(bytesWritten >= filled, 'the disk is full');
      partition.written = end;
    }
  }
}
