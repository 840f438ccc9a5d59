import type { QoS } from '@robustmq/broker-common/internal/mqtt';
import type { Meta, MetaEntry, Random } from '@robustmq/core';
import { type RowCodec, rowCodec, rowsOf } from '@robustmq/core/internal/meta';

const PREFIX = 'bridges/';

/** What Meta holds about a bridge. Its positions are in its session. */
export interface BridgeRow {
  /** The node that runs it. */
  readonly node: number;
  /** The subscriptions of its session at the other broker. */
  readonly subscribed: readonly (readonly [filter: string, qos: QoS])[];
  /** Wall time at which no live node had it in its configuration any more. */
  readonly removedAt?: number | undefined;
}

export interface StoredRow extends BridgeRow {
  readonly revision: number;
}

const CODEC: RowCodec<BridgeRow> = rowCodec('b', 1, (json) => {
  if (typeof json.node !== 'number' || !Array.isArray(json.subscribed)) throw new Error('a field is missing');
  return json as unknown as BridgeRow; // checked above
});

/** The rows of all bridges. Every method throws META_UNAVAILABLE while Meta is. */
export class BridgeRows {
  readonly #meta: Meta;
  readonly #random: Random;

  constructor(meta: Meta, random: Random) {
    this.#meta = meta;
    this.#random = random;
  }

  async all(): Promise<Map<string, StoredRow>> {
    const rows = new Map<string, StoredRow>();
    for await (const entry of rowsOf(this.#meta, PREFIX)) rows.set(entry.key.slice(PREFIX.length), decode(entry));
    return rows;
  }

  async get(name: string): Promise<StoredRow | undefined> {
    const entry = await this.#meta.get(PREFIX + name);
    return entry && decode(entry);
  }

  /** Replaces or deletes the row. @returns false if it has changed since `before` was read */
  async replace(name: string, before: StoredRow | undefined, row: BridgeRow | undefined): Promise<boolean> {
    const key = PREFIX + name;
    const value = row && CODEC.encode({ node: row.node, subscribed: row.subscribed, removedAt: row.removedAt });
    const { ok } = await this.#meta.commit({
      id: this.#random.uuid(),
      guards: [{ key, revision: before?.revision ?? 0 }],
      ...(value === undefined ? { deletes: [key] } : { puts: [{ key, value }] }),
    });
    return ok;
  }
}

function decode({ key, value, revision }: MetaEntry): StoredRow {
  return { ...CODEC.decode(value, key), revision };
}
