import type { EngineContext } from '@robustmq/core';
import { Draft } from './draft.ts';
import { initialize, loadMarkers, loadMedium } from './load.ts';
import {
  damagedError,
  decodeRow,
  encodeRow,
  FORMAT,
  MEDIUM_KEY,
  type MediumRow,
  rangeOf,
  rowChecksum,
  type SegmentRow,
  segmentKey,
} from './rows.ts';
import type { StoreClient } from './store-client.ts';
import type { Lane, Reads, Table, Usage } from './table.ts';

/** An estimate for a row's key and its entry in an index. */
const ROW_OVERHEAD_BYTES = 80;

interface Loaded {
  medium: MediumRow;
  /** The size of all segments. */
  bytes: number;
  readonly segments: Map<string, SegmentRow>;
}

/** The table of a store that only this process writes: one lane, and all segment rows in memory. */
export class LocalTable implements Table, Lane {
  readonly incarnation: string;
  readonly catalog: Lane = this;
  readonly #client: StoreClient;
  readonly #copies = new Map<number, number>();
  #loaded: Loaded;
  #isInDoubt = false;

  static async open({ random }: EngineContext, client: StoreClient): Promise<Table> {
    await initialize(client, random, false);
    return new LocalTable(client, await load(client, client.witness?.commits ?? 0));
  }

  private constructor(client: StoreClient, loaded: Loaded) {
    this.#client = client;
    this.#loaded = loaded;
    this.incarnation = loaded.medium.incarnation;
  }

  readonly usage = (): Usage => {
    const bytes = [...this.#copies.values()].reduce((sum, each) => sum + each, this.#loaded.bytes);
    return { bytes, peakBytes: this.#loaded.medium.peakBytes ?? bytes };
  };

  laneOf(): Lane {
    return this;
  }

  async get(id: string): Promise<SegmentRow | undefined> {
    return this.#loaded.segments.get(id);
  }

  async list({ prefix, after = '', limit }: Parameters<Table['list']>[0]): Promise<string[]> {
    return [...this.#loaded.segments.keys()]
      .filter((id) => id.startsWith(prefix) && id > after)
      .sort()
      .slice(0, limit);
  }

  async commit<T>(reads: readonly Reads[], build: (draft: Draft) => T): Promise<T> {
    if (this.#isInDoubt) {
      // without a condition, the only way to order a timed-out batch is to wait for it
      await this.#client.settle();
      this.#loaded = await load(this.#client, this.#loaded.medium.commits, this.incarnation);
    }
    const { medium: before, segments } = this.#loaded;
    const draft = new Draft(before.nextKey, segments, await loadMarkers(this.#client, reads), this.#client.limits);
    const result = build(draft);
    const { staged, changes } = draft.finish();
    if (changes.length === 0 && !this.#isInDoubt) return result;

    let { digest } = before;
    for (const [id, row] of draft.touched) digest ^= checksumOf(segments.get(id)) ^ checksumOf(row);
    let growth = 0;
    for (const [id, row] of draft.touched) growth += sizeOf(row) - sizeOf(segments.get(id));
    for (const [key, bytes] of draft.copies) {
      if (bytes === undefined) this.#copies.delete(key);
      else this.#copies.set(key, bytes);
    }
    const hasNewData = reads.some((each) => each.bytes) && (growth > 0 || draft.copies.size > 0);
    const { bytes, peakBytes } = this.usage();
    const medium = {
      ...before,
      format: FORMAT,
      peakBytes: hasNewData ? Math.max(peakBytes, bytes + growth) : peakBytes,
      commits: before.commits + 1,
      nextKey: draft.nextKey,
      digest: digest >>> 0,
    };
    this.#isInDoubt = true;
    for (const batch of staged) await this.#client.batch(batch);
    await this.#client.batch([...changes, { type: 'put', key: MEDIUM_KEY, value: encodeRow(MEDIUM_KEY, medium) }]);
    this.#isInDoubt = false;
    this.#loaded.medium = medium;
    this.#loaded.bytes += growth;
    for (const [id, row] of draft.touched) {
      if (row === undefined) segments.delete(id);
      else segments.set(id, row);
    }
    this.#client.witness?.record(medium.commits);
    return result;
  }
}

function sizeOf(row: SegmentRow | undefined): number {
  return row === undefined ? 0 : row.bytes + (row.chunks ?? 0) * ROW_OVERHEAD_BYTES;
}

function checksumOf(row: SegmentRow | undefined): number {
  return row === undefined ? 0 : rowChecksum(encodeRow(segmentKey(row.id), row));
}

/** Loads all segment rows and verifies them against the digest in the medium row. */
async function load(client: StoreClient, commits: number, incarnation?: string): Promise<Loaded> {
  const medium = await loadMedium(client, incarnation);
  if (medium.commits < commits)
    throw damagedError(`the data of the last ${commits - medium.commits} of ${commits} commits`);
  const segments = new Map<string, SegmentRow>();
  let digest = 0;
  for await (const page of client.pages(rangeOf('s')))
    for (const [key, value] of page) {
      const row = decodeRow<SegmentRow>(key, value);
      digest ^= rowChecksum(value);
      segments.set(row.id, row);
    }
  if (digest >>> 0 !== medium.digest) throw damagedError('a row of a segment');
  client.witness?.record(medium.commits);
  return { medium, segments, bytes: [...segments.values()].reduce((sum, row) => sum + sizeOf(row), 0) };
}
