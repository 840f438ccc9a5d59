import { type EngineContext, StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { UsageContext } from '@robustmq/core/internal/storage';
import { Draft, writerOf } from './draft.ts';
import { initialize, isChangedStore, loadEach, loadMarkers, loadMedium } from './load.ts';
import {
  decodeRow,
  encodeRow,
  FORMAT,
  keyAfter,
  MAX_PAGE_ROWS,
  MEDIUM_KEY,
  type MediumRow,
  type SegmentRow,
  segmentKey,
} from './rows.ts';
import type { StoreClient } from './store-client.ts';
import type { Lane, Reads, Table } from './table.ts';

const MAX_ATTEMPTS = 20;
const MIN_HOLD_MS = 5;
const MAX_HOLD_MS = 2000;

/** The table of a store that all nodes write. Each node appends in its own lane, so appends do not conflict. */
export class SharedTable implements Table {
  readonly incarnation: string;
  readonly catalog: Lane;
  readonly #ctx: EngineContext;
  readonly #client: StoreClient;
  readonly #lanes = new Map<number, Lane>();

  static async open(
    ctx: EngineContext & UsageContext,
    client: StoreClient,
    incarnation: string | undefined,
    isDurable: boolean,
  ): Promise<Table> {
    if (incarnation === undefined) await initialize(client, ctx.random, true);
    const medium = await loadMedium(client, incarnation).catch(async (error: unknown) => {
      // in a cluster, other nodes may still use the previous store
      if (!isChangedStore(error) || !isDurable || ctx.nodes !== undefined || (await ctx.isUnused?.()) !== true)
        throw error;
      await initialize(client, ctx.random, true, incarnation);
      const fresh = await loadMedium(client, incarnation);
      ctx.logger.warn({}, 'the store is empty; no topic had records there, so it is used as a new one');
      return fresh;
    });
    const table = new SharedTable(ctx, client, medium.incarnation);
    await client.requireLease(table.incarnation);
    // a segment that this node's previous process was creating or deleting must not appear or vanish later
    await table.catalog.commit([], () => {});
    return table;
  }

  private constructor(ctx: EngineContext, client: StoreClient, incarnation: string) {
    this.#ctx = ctx;
    this.#client = client;
    this.incarnation = incarnation;
    this.catalog = new SharedLane(ctx, client, this, 'catalog');
  }

  laneOf(node: number): Lane {
    const lane = this.#lanes.get(node) ?? new SharedLane(this.#ctx, this.#client, this, node);
    this.#lanes.set(node, lane);
    return lane;
  }

  async get(id: string): Promise<SegmentRow | undefined> {
    const row = await loadSegment(this.#client, id);
    // a store that was emptied or replaced must not pass for one without this segment
    if (row === undefined) await loadMedium(this.#client, this.incarnation);
    return row;
  }

  async list({ prefix, after, limit }: Parameters<Table['list']>[0]): Promise<string[]> {
    const gte = after === undefined || after < prefix ? segmentKey(prefix) : keyAfter(segmentKey(after));
    const lt = Buffer.concat([segmentKey(prefix), Buffer.of(255)]);
    const ids: string[] = [];
    for await (const page of this.#client.pages({ gte, lt }, Math.min(limit, MAX_PAGE_ROWS))) {
      for (const [key] of page) ids.push(key.toString('utf8', 1));
      if (ids.length >= limit) break;
    }
    await loadMedium(this.#client, this.incarnation);
    return ids.slice(0, limit);
  }
}

async function loadSegment(client: StoreClient, id: string): Promise<SegmentRow | undefined> {
  const value = await client.get(segmentKey(id));
  return value === undefined ? undefined : decodeRow<SegmentRow>(segmentKey(id), value);
}

/** What is known to be true for as long as the lane's head has the value `token`. */
interface View {
  readonly token: Buffer;
  readonly medium: MediumRow;
  readonly openSegments: Map<string, SegmentRow>;
}

/**
 * Each commit replaces the lane's head with a new random token, on condition that it still has the token under which
 * the rows were read. Any write to the head therefore fences all batches in flight, from whichever process.
 */
class SharedLane implements Lane {
  readonly #ctx: EngineContext;
  readonly #client: StoreClient;
  readonly #table: Table;
  readonly #name: number | 'catalog';
  readonly #head: Buffer;
  #view: View | undefined;

  constructor(ctx: EngineContext, client: StoreClient, table: Table, name: number | 'catalog') {
    this.#ctx = ctx;
    this.#client = client;
    this.#table = table;
    this.#name = name;
    this.#head = Buffer.from(`h${name}`);
  }

  async commit<T>(reads: readonly Reads[], build: (draft: Draft) => T): Promise<T> {
    const { clock } = this.#ctx;
    let holdMs = MIN_HOLD_MS;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const known = this.#view;
      this.#view = undefined;
      if (known === undefined) await this.#yieldToClaims();
      const began = clock.monotonic();
      const view = known ?? (await this.#claim(holdMs));
      const draft = await this.#draft(view, reads);
      const result = build(draft);
      this.#view = await this.#write(view, draft, holdMs);
      if (this.#view !== undefined) return result;
      holdMs = Math.min(MAX_HOLD_MS, 2 * Math.max(holdMs, Math.ceil(clock.monotonic() - began)));
    }
    throw new StorageError('IO_ERROR', `the store's batch() refused its condition ${MAX_ATTEMPTS} times in a row`, {
      where: this.#ctx.instance,
      retryable: true,
    });
  }

  /** Gives a node that has claimed the lane the time that it asked for. Only progress depends on this, not safety. */
  async #yieldToClaims(): Promise<void> {
    for (let waitedMs = 0; ;) {
      const holdMs = Number.parseInt((await this.#client.get(this.#head))?.toString() ?? '', 10) || 0;
      if (waitedMs >= Math.min(holdMs, MAX_HOLD_MS)) return;
      const stepMs = Math.ceil((MIN_HOLD_MS + waitedMs) * (0.25 + this.#ctx.random.next() / 2));
      await sleep({ clock: this.#ctx.clock }, stepMs);
      waitedMs += stepMs;
    }
  }

  /** Overwrites the head without a condition, because a busy writer changes it faster than another node can read it. */
  async #claim(holdMs: number): Promise<View> {
    const token = this.#newToken(holdMs);
    await this.#client.batch([{ type: 'put', key: this.#head, value: token }]);
    return { token, medium: await loadMedium(this.#client, this.#table.incarnation), openSegments: new Map() };
  }

  async #draft({ medium, openSegments }: View, reads: readonly Reads[]): Promise<Draft> {
    const rows = new Map<string, SegmentRow | undefined>();
    for (const { id } of reads) if (id !== undefined) rows.set(id, openSegments.get(id));
    const missing = [...rows.keys()].filter((id) => !openSegments.has(id));
    await loadEach(missing, async (id) => void rows.set(id, await loadSegment(this.#client, id)));
    return new Draft(medium.nextKey, rows, await loadMarkers(this.#client, reads), this.#client.limits);
  }

  /** Also writes an empty draft, to confirm what it has read. @returns `undefined` if the view was out of date */
  async #write(view: View, draft: Draft, holdMs: number): Promise<View | undefined> {
    const { staged, changes } = draft.finish();
    let condition = { key: this.#head, value: view.token };
    // these are conditional too, or a late one could add rows to a segment that has been removed
    for (const batch of staged) {
      const head = { key: this.#head, value: this.#newToken(holdMs) };
      if (!(await this.#client.batch([{ type: 'put', ...head }, ...batch], condition))) return undefined;
      condition = head;
    }
    const token = this.#newToken(0);
    changes.unshift({ type: 'put', key: this.#head, value: token });
    const medium = { ...view.medium, format: FORMAT, nextKey: draft.nextKey };
    // only the catalog allocates keys
    if (medium.nextKey !== view.medium.nextKey)
      changes.push({ type: 'put', key: MEDIUM_KEY, value: encodeRow(MEDIUM_KEY, medium) });
    if (!(await this.#client.batch(changes, condition))) return undefined;
    for (const [id, row] of draft.touched) {
      if (row !== undefined && writerOf(row) === this.#name) view.openSegments.set(id, row);
      else view.openSegments.delete(id);
    }
    return { ...view, token, medium };
  }

  #newToken(holdMs: number): Buffer {
    return Buffer.from(`${holdMs} ${this.#ctx.random.uuid()}`);
  }
}
