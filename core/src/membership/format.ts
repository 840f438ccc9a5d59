/**
 * The format is one number that says what a cluster or a single node may store. Each node announces the highest one
 * that it knows, and the format in Meta rises once all have (docs/decisions/091-format-number.md).
 */
import { META_LIMITS, type Meta, type MetaGuard } from '../meta/port.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Random } from '../runtime/world.ts';
import { FORMAT_1_BARRIER, FORMAT_1_FEATURES } from './stored/format-1.ts';

/** The highest format that this release knows. */
export const FORMAT = 2;
/** The format of a Meta, a data directory or a snapshot that records none. */
export const FIRST_FORMAT = 1;

/** What a node of this release adds to its row and to its join request. */
export const ANNOUNCEMENT: { readonly format: number; readonly features: readonly string[] } = {
  format: FORMAT,
  features: FORMAT_1_FEATURES,
};

export const FORMAT_KEY = 'cluster/format';

export interface FormatRow {
  readonly format: number;
}

export const formatCodec: RowCodec<FormatRow> = rowCodec('F', 1, ({ format }) => {
  if (typeof format !== 'number' || !Number.isSafeInteger(format)) throw new Error('format is not a whole number');
  return { format };
});

export async function readFormat(meta: Meta): Promise<number> {
  const found = await meta.get(FORMAT_KEY);
  return found === undefined ? FIRST_FORMAT : formatCodec.decode(found.value, found.key).format;
}

/** @throws FORMAT_TOO_NEW if this release does not know the format */
export function refuseHigherFormat(format: number, where: string): void {
  if (format <= FORMAT) return;
  throw new StorageError(
    'FORMAT_TOO_NEW',
    `the data has format ${format}, but this release supports only up to ${FORMAT}`,
    {
      where,
      hint: 'Start the release that wrote it, or restore a snapshot that this release took',
    },
  );
}

/**
 * Raises Meta's format. It never falls.
 * @param guards those beyond the limit of a commit are not checked
 * @returns the revision of the row, or `undefined` if a guard has failed or the format is not lower
 */
export async function raiseFormat(
  { meta, random }: { readonly meta: Meta; readonly random: Random },
  format: number,
  guards: readonly MetaGuard[] = [],
): Promise<number | undefined> {
  const found = await meta.get(FORMAT_KEY);
  if ((found === undefined ? FIRST_FORMAT : formatCodec.decode(found.value, found.key).format) >= format)
    return undefined;
  const puts = [{ key: FORMAT_KEY, value: formatCodec.encode({ format }) }, ...FORMAT_1_BARRIER];
  const all = [{ key: FORMAT_KEY, revision: found?.revision ?? 0 }, ...guards];
  const result = await meta.commit({
    id: random.uuid(),
    guards: all.slice(0, META_LIMITS.operations - puts.length),
    puts,
  });
  return result.ok ? result.revision : undefined;
}
