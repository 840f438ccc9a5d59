/** The Meta row `manifests/<instance>`, which tracks the manifests of an instance. */
import { type RowCodec, rowCodec } from '../meta/row.ts';

export interface ManifestRow {
  /** The next unused document number. */
  readonly next: number;
  /** The newest manifests known to be in the store, in order. */
  readonly durable: readonly DurableManifest[];
  /** Documents below this number have been deleted, except those of `durable`. */
  readonly cleared: number;
  /** The newest document with additions known to be in the store. A manifest with a higher number includes it. */
  readonly added?: DurableAdditions;
  /** The documents in the store reflect all moves from other instances that were committed up to this Meta revision. */
  readonly movesUpTo?: number;
  /** The newest manifest has the urgent changes up to this Meta revision. */
  readonly urgentUpTo?: number;
  /** The value of `next` at the last restore or takeover. */
  readonly era?: number;
  /** A check found that this manifest, or one of its pages or additions, is missing or damaged. */
  readonly lost?: number;
}

export interface DurableManifest {
  readonly number: number;
  /** The number of pages of this manifest, which are stored as the documents immediately before it. */
  readonly pages: number;
  readonly writtenAt: number;
  /** A hash of its contents, used to skip writing an identical manifest. */
  readonly digest: string;
  /** It has the changes of topics up to this Meta revision. */
  readonly topicsUpTo?: number;
}

export interface DurableAdditions {
  readonly number: number;
  readonly writtenAt: number;
}

export const NEW_MANIFESTS: ManifestRow = { next: 1, durable: [], cleared: 1 };

export const manifestRowCodec: RowCodec<ManifestRow> = rowCodec('A', 1, (json) => {
  const { next, durable, cleared, added, movesUpTo, urgentUpTo, era, lost } = json;
  if (!Number.isSafeInteger(next) || !Number.isSafeInteger(cleared) || !Array.isArray(durable))
    throw new Error('a field is missing');
  const numbers = Object.entries({ movesUpTo, urgentUpTo, era, lost }).filter(([, value]) => typeof value === 'number');
  const optional = { ...(typeof added === 'object' && { added }), ...Object.fromEntries(numbers) };
  return { next, durable, cleared, ...optional } as ManifestRow; // every field was checked above
});

/** Whether a full manifest must be written even if nothing has changed. */
export function isNewestLost({ durable, lost }: ManifestRow): boolean {
  return lost !== undefined && lost === durable.at(-1)?.number;
}

export const MANIFEST_ROWS = 'manifests/';

export function manifestKey(instance: string): string {
  return MANIFEST_ROWS + instance;
}
