import { RobustError } from '@robustmq/core';
import type { ListedGroup, ReadPosition } from '../groups/commands.ts';

/**
 * The positions in a reply to a `list` command with `readersOf`. Release 0.1.3 ignores that field, and lists all groups
 * without positions. Such a group may read any topic.
 * @throws NOT_SUPPORTED
 */
export function listedPositions({ group, positions }: ListedGroup): readonly ReadPosition[] {
  if (positions !== undefined) return positions;
  throw new RobustError('NOT_SUPPORTED', `the coordinator of the group ${group} runs an older release`);
}
