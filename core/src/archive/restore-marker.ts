/** The Meta row that marks a restore of an archive or a snapshot as in progress. */
import type { Meta, MetaCommitResult } from '../meta/port.ts';
import type { MetaWriter } from '../meta/put-all.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { RobustError } from '../runtime/errors.ts';

export interface RestoreMarker {
  readonly cluster: string;
  /** For a snapshot: the time when it was taken. */
  readonly manifest: number;
  readonly instance: string;
  readonly snapshot?: string;
  /** For a snapshot: the number of attempts, and the engine instances that were found empty. */
  readonly tries?: number;
  readonly instances?: readonly string[];
}

export const RESTORE_MARKER_KEY = 'restore';

const codec: RowCodec<RestoreMarker> = rowCodec('N', 1, ({ cluster, manifest, instance, ...ofSnapshot }) => {
  if (typeof cluster !== 'string' || typeof manifest !== 'number' || typeof instance !== 'string')
    throw new Error('a field is missing');
  return { ...ofSnapshot, cluster, manifest, instance };
});

/** @throws RESTORE_UNFINISHED if Meta has the marker of any restore but `own` */
export async function readRestoreMarker(
  meta: Meta,
  own?: RestoreMarker,
): Promise<{ readonly marker?: RestoreMarker; readonly revision: number }> {
  const found = await meta.get(RESTORE_MARKER_KEY);
  if (found === undefined) return { revision: 0 };
  const marker = codec.decode(found.value, found.key);
  if (marker.cluster !== own?.cluster || marker.manifest !== own.manifest || marker.instance !== own.instance)
    throw restoreUnfinishedError(marker);
  return { marker, revision: found.revision };
}

/** Fails if the marker has changed since `revision`. */
export function putRestoreMarker(
  { meta, random }: MetaWriter,
  marker: RestoreMarker,
  revision: number,
): Promise<MetaCommitResult> {
  const key = RESTORE_MARKER_KEY;
  return meta.commit({ id: random.uuid(), guards: [{ key, revision }], puts: [{ key, value: codec.encode(marker) }] });
}

export function restoreUnfinishedError({ cluster, manifest, instance, snapshot }: RestoreMarker): RobustError {
  const what =
    snapshot === undefined
      ? `manifest ${manifest} of cluster ${cluster} into instance ${instance}`
      : `snapshot ${snapshot} of cluster ${cluster}`;
  const byName = snapshot === undefined ? '' : ` (name ${snapshot} if --latest or --at now selects another)`;
  return new RobustError('RESTORE_UNFINISHED', `a restore of ${what} was not finished`, {
    hint: `Run the restore again with the same arguments${byName}, or start with an empty data directory`,
  });
}
