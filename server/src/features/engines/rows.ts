/**
 * The engine instances that were added through the Admin API. They share one row in Meta, so that concurrent changes
 * see each other. Snapshots leave out its prefix: a restored cluster must not open the storage of the original.
 */
import type { Clock, Logger, Meta, Random } from '@robustmq/core';
import type { JsonObject } from '@robustmq/core/internal/config';
import { FollowedRows, rowCodec } from '@robustmq/core/internal/meta';

export interface AddedEngine {
  readonly name: string;
  /** The engine's own name, such as `s3`. */
  readonly use: string;
  /** The entry of `engineTemplates` from which each node takes the other settings, including all secrets. */
  readonly template: string;
  readonly settings: JsonObject;
}

export interface AddedEnginesRow {
  readonly instances: readonly AddedEngine[];
  /** Meta still ties these names to their storage, so they can be added again only at the same location. */
  readonly removed: readonly AddedEngine[];
  /** Overrides `defaults.engine`. */
  readonly defaultEngine?: string | undefined;
}

export type SavedEngines = Omit<AddedEnginesRow, 'removed'>;

export interface AddedEngineRows {
  readonly current: AddedEnginesRow;
  onChange(listener: () => void): void;
  /** Reads the row now, without waiting for the watch. */
  refresh(): Promise<AddedEnginesRow>;
  /** `change` is called again after a conflict. */
  change(change: (row: AddedEnginesRow) => AddedEnginesRow): Promise<void>;
  close(): Promise<void>;
}

const PREFIX = 'cluster/engines/added';
const KEY = '';
const EMPTY: AddedEnginesRow = { instances: [], removed: [] };

const codec = rowCodec<AddedEnginesRow>('E', 1, (json) => {
  if (!Array.isArray(json.instances) || !Array.isArray(json.removed)) throw new Error('a field is missing');
  return json as unknown as AddedEnginesRow; // validated before it was written
});

/** The added instances and the default for a snapshot's manifest, or `undefined` if there are none. */
export async function savedEngines(meta: Meta): Promise<SavedEngines | undefined> {
  const found = await meta.get(PREFIX + KEY);
  const { instances, defaultEngine } = found === undefined ? EMPTY : codec.decode(found.value, found.key);
  return instances.length === 0 && defaultEngine === undefined ? undefined : { instances, defaultEngine };
}

export async function followAddedEngines(context: {
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}): Promise<AddedEngineRows> {
  let changed = (): void => {};
  const rows = await FollowedRows.open({ ...context, prefix: PREFIX, codec, took: () => changed() });
  return {
    get current() {
      return rows.get(KEY) ?? EMPTY;
    },
    onChange(listener) {
      changed = listener;
    },
    async refresh() {
      const found = await context.meta.get(PREFIX + KEY);
      if (found !== undefined) rows.take(KEY, codec.decode(found.value, found.key), found.revision);
      return rows.get(KEY) ?? EMPTY;
    },
    change: async (change) => void (await rows.change(KEY, (row) => change(row ?? EMPTY))),
    close: () => rows.close(),
  };
}
