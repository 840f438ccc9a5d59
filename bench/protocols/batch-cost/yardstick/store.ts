/** Syncs each request to a write-ahead log, keeps recent batches in memory, and writes a file for each partition. */
import { constants, mkdirSync, openSync, writeFileSync, writev } from 'node:fs';
import { join } from 'node:path';

export interface Partition {
  readonly file: number;
  next: number;
  committed: number;
  readonly batches: Buffer[];
  /** The end offset of each batch. */
  readonly ends: number[];
  /** How many of the batches are in the file. */
  written: number;
  readonly sequences: Map<number, number>;
  readonly waiters: Set<() => void>;
}

export interface Append {
  readonly frame: Buffer;
  readonly partitions: Partition[];
  readonly batches: Buffer[];
  done(): void;
}

const WAL_BYTES = 256 << 20;
const UNWRITTEN_BYTES = 64 << 20;
const KEPT_BYTES = 192 << 20;

export class Store {
  readonly #folder: string;
  readonly #wal: number;
  readonly #topics = new Map<string, Partition[]>();
  readonly #unwritten = new Set<Partition>();
  #group: Append[] = [];
  #isSyncing = false;
  #walAt = 0;
  #unwrittenBytes = 0;
  #keptBytes = 0;
  #writes = 0;

  constructor(folder: string) {
    this.#folder = folder;
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, 'wal'), Buffer.alloc(WAL_BYTES), { flush: true });
    this.#wal = openSync(join(folder, 'wal'), constants.O_WRONLY | constants.O_DSYNC);
  }

  topic(name: string, partitions = 1): Partition[] {
    const topic =
      this.#topics.get(name) ??
      Array.from({ length: partitions }, (_, index) => ({
        file: openSync(join(this.#folder, `${name}-${index}`), 'w'),
        next: 0,
        committed: 0,
        batches: [],
        ends: [],
        written: 0,
        sequences: new Map(),
        waiters: new Set<() => void>(),
      }));
    this.#topics.set(name, topic);
    return topic;
  }

  append(append: Append): void {
    if (this.#group.push(append) === 1) setImmediate(() => this.#sync());
  }

  #sync(): void {
    if (this.#isSyncing || this.#group.length === 0) return;
    const group = this.#group;
    const frames = group.map(({ frame }) => frame);
    const bytes = sizeOf(frames);
    this.#group = [];
    this.#isSyncing = true;
    if (this.#walAt + bytes > WAL_BYTES) this.#walAt = 0;
    writev(this.#wal, frames, this.#walAt, (error) => {
      if (error) throw error;
      this.#isSyncing = false;
      this.#sync();
      this.#commit(group);
    });
    this.#walAt += bytes;
  }

  #commit(group: readonly Append[]): void {
    const woken = new Set<() => void>();
    for (const { partitions, batches, done } of group) {
      partitions.forEach((partition, at) => {
        const batch = batches[at];
        partition.committed += batch.readInt32BE(57);
        partition.batches.push(batch);
        partition.ends.push(partition.committed);
        this.#unwritten.add(partition);
        this.#unwrittenBytes += batch.length;
        this.#keptBytes += batch.length;
        if (partition.waiters.size > 0) for (const waiter of partition.waiters) woken.add(waiter);
      });
      done();
    }
    for (const wake of woken) wake();
    this.#writeBack();
  }

  #writeBack(): void {
    for (const partition of this.#unwritten) {
      if (this.#writes === 2 || this.#unwrittenBytes <= UNWRITTEN_BYTES) return;
      const batches = partition.batches.slice(partition.written);
      this.#unwritten.delete(partition);
      if (this.#keptBytes > KEPT_BYTES) {
        this.#keptBytes -= sizeOf(partition.batches.splice(0, partition.written));
        partition.ends.splice(0, partition.written);
      }
      partition.written = partition.batches.length;
      this.#unwrittenBytes -= sizeOf(batches);
      this.#writes++;
      writev(partition.file, batches, () => {
        this.#writes--;
        this.#writeBack();
      });
    }
  }
}

function sizeOf(buffers: readonly Buffer[]): number {
  return buffers.reduce((sum, { length }) => sum + length, 0);
}
