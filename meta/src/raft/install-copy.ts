import type { Snapshot } from '@robustmq/raft-core';
import { corrupt } from '../level-errors.ts';
import type { RowsDirectory } from './copy.ts';
import { Replica } from './replica.ts';

/** Replaces the rows with the copy that has been received. The old rows must be closed. @throws CORRUPT */
export async function installCopy(
  directory: RowsDirectory,
  { index, term, members }: Pick<Snapshot, 'index' | 'term' | 'members'>,
): Promise<void> {
  await directory.swap(async (path) => {
    const copy = await Replica.open(path);
    try {
      if (copy.place.index !== index) throw corrupt(path, `a copy of entry ${copy.place.index} instead of ${index}`);
      await copy.moveTo({ index, term, members, isCopy: true });
    } finally {
      await copy.close();
    }
  });
}
