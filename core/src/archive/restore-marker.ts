/** The Meta row that marks a restore of an archive or a snapshot as in progress. */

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

export const restoreMarkerCodec: RowCodec<RestoreMarker> = rowCodec(
  'N',
  1,
  ({ cluster, manifest, instance, ...ofSnapshot }) => {
    if (typeof cluster !== 'string' || typeof manifest !== 'number' || typeof instance !== 'string')
      throw new Error('a field is missing');
    return { ...ofSnapshot, cluster, manifest, instance };
  },
);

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
