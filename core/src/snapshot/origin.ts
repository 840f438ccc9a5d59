/** Which cluster a restored one comes from, and which snapshot `--latest` and `--at` therefore mean. */
import { RobustError } from '../errors.ts';
import type { Meta } from '../meta/port.ts';
import { rowCodec } from '../meta/row.ts';
import { type ListedSnapshot, onlyFolder } from './catalog.ts';
import type { SnapshotFolder } from './folder.ts';
import type { Origin, SnapshotManifest } from './format.ts';

const ORIGIN_KEY = 'cluster/restored-from';
const MAX_REPLACED = 16;

// only `originRow` writes it
const originCodec = rowCodec<Origin>('o', 1, (json) => json as unknown as Origin);

export interface ChosenSnapshot {
  readonly folder: SnapshotFolder;
  readonly manifest: SnapshotManifest;
}

export async function readOrigin(meta: Meta): Promise<Origin | undefined> {
  const found = await meta.get(ORIGIN_KEY);
  return found && originCodec.decode(found.value, found.key);
}

export function originRow(from: SnapshotManifest, takesOver: boolean): { key: string; value: Uint8Array } {
  const { root = from.cluster, isDrill = false, replaces = [] } = from.origin ?? {};
  const all = takesOver ? [...replaces, from.cluster].slice(-MAX_REPLACED) : [];
  return { key: ORIGIN_KEY, value: originCodec.encode({ root, isDrill: isDrill || !takesOver, replaces: all }) };
}

/**
 * The newest readable snapshot up to a time. If a drill or a replaced cluster took it, only the user knows which
 * cluster is production.
 * @param listed oldest first
 * @throws INVALID_ARGUMENT
 */
export function newestSnapshot(listed: readonly ListedSnapshot[], until: number): ChosenSnapshot | undefined {
  const all = listed.flatMap(({ folder, manifest }) => (manifest instanceof RobustError ? [] : { folder, manifest }));
  // its clock was ahead
  const isMisdated = ({ folder, manifest: { scheduled = Infinity } }: ChosenSnapshot, at: number): boolean =>
    all.slice(0, at).some((other) => other.folder === folder && (other.manifest.scheduled ?? 0) > scheduled);
  const newest = all.findLast((one, at) => one.manifest.takenAt <= until && !isMisdated(one, at));
  const roots = new Set(all.map(({ manifest }) => manifest.origin?.root ?? manifest.cluster));
  const isReplaced = all.some(
    ({ manifest: { origin, takenAt } }) =>
      newest && takenAt <= until && origin?.replaces.includes(newest.folder.cluster),
  );
  if (roots.size > 1 || isReplaced || newest?.manifest.origin?.isDrill)
    onlyFolder([...new Set(all.map(({ folder }) => folder))]);
  return newest;
}
