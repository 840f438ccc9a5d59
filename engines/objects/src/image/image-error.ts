import { StorageError } from '@robustmq/core';
import type { FormatProblem, Placement } from './format.ts';

const HINT = 'Restore the original object, or give up the damaged records with `topic recover --accept-loss`';

export function corruptImageError(place: Placement, what: string): StorageError {
  return new StorageError('CORRUPT', `The stored segment is damaged: ${what}`, { where: whereOf(place), hint: HINT });
}

export function formatError(place: Placement, trouble: FormatProblem): StorageError {
  if (trouble.trouble === 'damaged') return corruptImageError(place, trouble.what);
  return new StorageError(
    'FORMAT_TOO_NEW',
    `The segment is of format version ${trouble.version}, but this release reads only version 1`,
    {
      where: whereOf(place),
      hint: 'Start the release that wrote it, or a later one',
    },
  );
}

function whereOf({ key, at, bytes }: Placement): string {
  return at === 0 ? key : `${key}, ${bytes} bytes from ${at}`;
}
