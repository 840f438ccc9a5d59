import { splitBySize } from '@robustmq/core/internal/runtime';
import { MAX_SORTED_DAYS, SORT_PARTITIONS, type SplitResult } from './data-file.ts';
import { type Draft, sumOf } from './draft.ts';
import { mapRequests } from './folder.ts';

export interface SpilledRun {
  readonly partition: number;
  readonly path: string;
  /** How much of a chunk it takes. */
  readonly bytes: number;
}

/** The encoder's thread has room for two chunks of decompressed runs. */
const MAX_EXPANSION = 2;
/** Partitions differ in size, and each should still fit into one chunk. */
const MAX_CHUNKS = SORT_PARTITIONS * 0.8;

/**
 * An external sort for one commit. Without it, each chunk of records with unordered times would add a file to every
 * day. The chunks' runs wait in the store, and are then read back by partition, which brings each day together.
 */
export class DaySort {
  readonly #draft: Draft;
  readonly #chunkBytes: number;
  readonly #runs: SpilledRun[] = [];
  readonly #days = new Set<number>();

  constructor(draft: Draft, chunkBytes: number) {
    this.#draft = draft;
    this.#chunkBytes = chunkBytes;
  }

  get isEmpty(): boolean {
    return this.#runs.length === 0;
  }

  get isFull(): boolean {
    return this.#days.size >= MAX_SORTED_DAYS || sumOf(this.#runs, 'bytes') >= MAX_CHUNKS * this.#chunkBytes;
  }

  async spill({ runs, days }: SplitResult): Promise<void> {
    for (const day of days) this.#days.add(day);
    const spilled = await mapRequests(runs, async ({ partition, content, uncompressedBytes }) => ({
      partition,
      path: await this.#draft.putSpill(content),
      bytes: Math.max(content.length, uncompressedBytes / MAX_EXPANSION),
    }));
    this.#runs.push(...spilled);
  }

  /** The runs of each partition, divided if they exceed a chunk. */
  *chunks(): Generator<SpilledRun[]> {
    for (const runs of Map.groupBy(this.#runs, ({ partition }) => partition).values())
      yield* splitBySize(runs, this.#chunkBytes, ({ bytes }) => bytes);
  }

  /** Reads the runs and deletes them. */
  async take(runs: readonly SpilledRun[]): Promise<Uint8Array[]> {
    const { folder } = this.#draft;
    const paths = runs.map(({ path }) => path);
    const contents = await mapRequests(paths, (path) => folder.get(path));
    // the sweep deletes what remains, and reports a store that refuses
    await folder.delete(paths).catch(() => {});
    return contents;
  }
}
