import { CHAINS, type SegmentRow, segmentCodec } from '../chain/chain.ts';
import { HeadRow } from '../meta/head-row.ts';
import type { Meta, MetaEntry } from '../meta/port.ts';
import { pagesOf } from '../meta/rows-of.ts';
import { Pace } from '../runtime/async/pace.ts';
import { isStorageError } from '../runtime/errors.ts';
import type { Clock, Logger } from '../runtime/world.ts';

/** How long to wait for the watch before listing all rows instead. Heartbeats advance it several times a second. */
const CATCH_UP_TIMEOUT_MS = 2000;

export interface LocalSegmentsOptions {
  readonly meta: Meta;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether the segment is stored on one node's own disk or in its memory. */
  isLocal(row: SegmentRow): boolean;
}

interface Copy {
  /** By key in Meta. */
  readonly rows: Map<string, SegmentRow>;
  readonly progress: HeadRow;
  readonly stop: AbortController;
}

/**
 * The chain rows of segments that only one node stores. The first call lists all chain rows, and a watch keeps the copy
 * current from then on. A call never returns a stale copy, because these rows decide whether a node may be removed.
 */
export class LocalSegments {
  readonly #options: LocalSegmentsOptions;
  #copy: Copy | undefined;
  #isClosed = false;

  constructor(options: LocalSegmentsOptions) {
    this.#options = options;
  }

  /** The rows with their keys, including every commit that completed before the call. @throws META_UNAVAILABLE */
  async current(): Promise<[string, SegmentRow][]> {
    const copy = this.#copy;
    if (copy !== undefined && !copy.progress.isClosed && (await copy.progress.catchUp())) return [...copy.rows];
    return await this.#list();
  }

  close(): void {
    this.#isClosed = true;
    this.#copy?.stop.abort();
  }

  async #list(): Promise<[string, SegmentRow][]> {
    const { meta, clock } = this.#options;
    const rows = new Map<string, SegmentRow>();
    const pace = new Pace(clock);
    let from: number | undefined;
    for await (const { entries, revision } of pagesOf(meta, { prefix: CHAINS })) {
      // a watch from the first page's revision sees what changed in later ones
      from ??= revision;
      await pace.map(entries, (entry) => this.#put(rows, entry));
    }
    const listed = [...rows];
    if (!this.#isClosed) void this.#follow(rows, from ?? 0);
    return listed;
  }

  async #follow(rows: Map<string, SegmentRow>, from: number): Promise<void> {
    const { meta, clock, logger } = this.#options;
    const read = (): ReturnType<Meta['list']> => meta.list({ prefix: CHAINS, limit: 1 });
    const progress = new HeadRow({ key: '', clock, timeoutMs: CATCH_UP_TIMEOUT_MS, read });
    const stop = new AbortController();
    progress.applied(from);
    this.#copy?.stop.abort();
    this.#copy = { rows, progress, stop };
    try {
      // watch all keys: a watch of the chains alone would not show how far it has come while no chain changes
      for await (const events of meta.watch({ prefix: '', from, signal: stop.signal })) {
        for (const event of events) {
          if (!event.key.startsWith(CHAINS)) continue;
          if (event.type === 'put') this.#put(rows, event);
          else rows.delete(event.key);
        }
        progress.applied(events.at(-1)?.revision ?? progress.revision);
      }
    } catch (error) {
      if (!stop.signal.aborted && !isStorageError(error, 'META_COMPACTED'))
        logger.warn({ err: error }, 'the watch of segments failed; the next status request lists them again');
    } finally {
      progress.close();
    }
  }

  #put(rows: Map<string, SegmentRow>, { key, value }: MetaEntry): void {
    const row = segmentCodec.decode(value, key);
    if (this.#options.isLocal(row)) rows.set(key, row);
    else rows.delete(key);
  }
}
