/** The Meta row `manifests/<instance>`, which tracks the manifests of an instance. */
import { type RowCodec, rowCodec } from '../meta/row.ts';

export interface ManifestRow {
  /** The next unused document number. */
  readonly next: number;
  /** The newest manifests known to be in the store, in order. */
  readonly durable: readonly DurableManifest[];
  /** Documents below this number have been deleted, except those of `durable`. */
  readonly cleared: number;
  /** The newest manifest reflects all moves from other instances that were committed up to this Meta revision. */
  readonly movesUpTo?: number;
}

export interface DurableManifest {
  readonly number: number;
  /** The number of pages of this manifest, which are stored as the documents immediately before it. */
  readonly pages: number;
  readonly writtenAt: number;
  /** A hash of its contents, used to skip writing an identical manifest. */
  readonly digest: string;
}

export const NEW_MANIFESTS: ManifestRow = { next: 1, durable: [], cleared: 1 };

export const manifestRowCodec: RowCodec<ManifestRow> = rowCodec('A', 1, ({ next, durable, cleared, movesUpTo }) => {
  if (!Number.isSafeInteger(next) || !Number.isSafeInteger(cleared) || !Array.isArray(durable))
    throw new Error('a field is missing');
  return { next, durable, cleared, ...(typeof movesUpTo === 'number' && { movesUpTo }) } as ManifestRow; // every field was checked above
});

export const MANIFEST_ROWS = 'manifests/';

export function manifestKey(instance: string): string {
  return MANIFEST_ROWS + instance;
}
