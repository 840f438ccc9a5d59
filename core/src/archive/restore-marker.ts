/** The Meta row that marks a restore of an archive or a snapshot as in progress. */
import type { Meta } from '../meta/port.ts';
import type { MetaWriter } from '../meta/put-all.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { RobustError } from '../runtime/errors.ts';

interface RestoreMarker {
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

export interface BegunRestore {
  /** The marker that an interrupted attempt at the same restore has left. */
  readonly earlier: RestoreMarker | undefined;
  /** Writes the marker. @throws RESTORE_UNFINISHED if another process has changed it */
  mark(progress?: Pick<RestoreMarker, 'tries' | 'instances'>): Promise<void>;
}

/** Writes nothing yet, so that the caller can still refuse. @throws RESTORE_UNFINISHED for any restore but `own` */
export async function beginRestore({ meta, random }: MetaWriter, own: RestoreMarker): Promise<BegunRestore> {
  const key = RESTORE_MARKER_KEY;
  const found = await meta.get(key);
  const earlier = found && codec.decode(found.value, key);
  const isOwn =
    earlier?.cluster === own.cluster && earlier.manifest === own.manifest && earlier.instance === own.instance;
  if (earlier !== undefined && !isOwn) throw restoreUnfinishedError(earlier);
  let revision = found?.revision ?? 0;
  const mark: BegunRestore['mark'] = async (progress) => {
    const puts = [{ key, value: codec.encode({ ...own, ...progress }) }];
    const result = await meta.commit({ id: random.uuid(), guards: [{ key, revision }], puts });
    if (!result.ok) throw restoreUnfinishedError(own);
    revision = result.revision;
  };
  return { earlier, mark };
}

/** @throws RESTORE_UNFINISHED if a restore was started but not finished */
export async function refuseHalfRestored(meta: Meta): Promise<void> {
  const found = await meta.get(RESTORE_MARKER_KEY);
  if (found !== undefined) throw restoreUnfinishedError(codec.decode(found.value, found.key));
}

function restoreUnfinishedError({ cluster, manifest, instance, snapshot }: RestoreMarker): RobustError {
  const what =
    snapshot === undefined
      ? `manifest ${manifest} of cluster ${cluster} into instance ${instance}`
      : `snapshot ${snapshot} of cluster ${cluster}`;
  const byName = snapshot === undefined ? '' : ` (name ${snapshot} if --latest or --at now selects another)`;
  return new RobustError('RESTORE_UNFINISHED', `a restore of ${what} was not finished`, {
    hint: `Run the restore again with the same arguments${byName}, or start with an empty data directory`,
  });
}
