import { isStorageError, type Random, StorageError } from '@robustmq/core';
import {
  damagedError,
  decodeMarker,
  decodeRow,
  encodeRow,
  FORMAT,
  type MarkerRow,
  MEDIUM_KEY,
  type MediumRow,
  markerKey,
} from './rows.ts';
import type { StoreClient } from './store-client.ts';
import type { Reads } from './table.ts';

const CHANGED = 'the store was emptied or replaced';

/** Writes the medium row if the store is empty. */
export async function initialize(
  client: StoreClient,
  random: Random,
  isShared: boolean,
  incarnation?: string,
): Promise<void> {
  if ((client.witness?.commits ?? 0) > 0) return;
  if ((await client.range({ gte: Buffer.of(0), lt: Buffer.of(255), limit: 1 })).length > 0) return;
  const medium: MediumRow = {
    format: FORMAT,
    incarnation: incarnation ?? random.uuid(),
    commits: 1,
    nextKey: 1,
    digest: 0,
  };
  const condition = isShared ? { key: MEDIUM_KEY, value: undefined } : undefined;
  await client.batch([{ type: 'put', key: MEDIUM_KEY, value: encodeRow(MEDIUM_KEY, medium) }], condition);
}

/** @param incarnation the one that the store had when it was opened */
export async function loadMedium(client: StoreClient, incarnation?: string): Promise<MediumRow> {
  const value = await client.get(MEDIUM_KEY);
  if (value === undefined && incarnation !== undefined && client.isShared) throw changedError();
  if (value === undefined) throw damagedError('the row that identifies the store');
  const medium = decodeRow<MediumRow>(MEDIUM_KEY, value);
  if (medium.format > FORMAT)
    throw new StorageError(
      'FORMAT_TOO_NEW',
      `the store has format ${medium.format}, but this version reads format ${FORMAT}`,
    );
  if (incarnation !== undefined && medium.incarnation !== incarnation) throw changedError();
  return medium;
}

/** The lease uses the same code for a node that is a copy. */
export function isChangedStore(error: unknown): boolean {
  return isStorageError(error, 'INSTANCE_CHANGED') && error.message.includes(CHANGED);
}

function changedError(): StorageError {
  return new StorageError('INSTANCE_CHANGED', CHANGED, {
    hint: 'Correct the settings, or put the data back; if the data is really gone, configure a new instance name, and give the old one up with `topic recover --accept-loss`',
  });
}

export async function loadMarkers(client: StoreClient, reads: readonly Reads[]): Promise<Map<number, MarkerRow>> {
  const markers = new Map<number, MarkerRow>();
  await loadEach(
    reads.flatMap(({ marker }) => marker ?? []),
    async (key) => {
      const value = await client.get(markerKey(key));
      if (value !== undefined) markers.set(key, decodeMarker(markerKey(key), value));
    },
  );
  return markers;
}

const CONCURRENT_READS = 32;

export async function loadEach<T>(items: readonly T[], load: (item: T) => Promise<void>): Promise<void> {
  for (let at = 0; at < items.length; at += CONCURRENT_READS)
    await Promise.all(items.slice(at, at + CONCURRENT_READS).map(load));
}
