import { StorageError } from '../../runtime/errors.ts';
import type { Clock } from '../../runtime/world.ts';
import type { Generation } from './generation.ts';

export function outOfDateError(where: string, { by, at }: Generation, clock: Clock): StorageError {
  return new StorageError(
    'INSTANCE_CHANGED',
    `This node's metadata is a copy or a backup: ${by} used the store at ${new Date(at).toISOString()} with newer metadata. Nothing is written or deleted there`,
    {
      where,
      outcome: 'none',
      hint: `If the original still exists, stop this node and use the original's data directory. To go back to this backup, stop the original, and ${takeOverStep(Math.max(at, clock.wall()))}`,
    },
  );
}

export function unreadableError(where: string, clock: Clock): StorageError {
  return new StorageError(
    'INSTANCE_CHANGED',
    "The store's generation is damaged or in an offline storage class, so this node cannot tell whether its metadata is current. Nothing is written or deleted there",
    { where, outcome: 'none', hint: `If no newer copy of this node exists, ${takeOverStep(clock.wall())}` },
  );
}

export function unfinishedError(where: string, clock: Clock): StorageError {
  return new StorageError('INSTANCE_CHANGED', 'The takeover of the store has not finished', {
    where,
    outcome: 'none',
    hint: `To finish it, ${takeOverStep(clock.wall())}`,
  });
}

function takeOverStep(after: number): string {
  return `start each node once with --set node.takeOverStoresBefore=${new Date(after + 1).toISOString()}`;
}
