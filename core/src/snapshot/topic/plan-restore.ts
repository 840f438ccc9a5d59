/**
 * Decides what `topic restore` does. It undoes what can be undone, and otherwise makes a copy:
 *
 *     no option    the undo; else a copy of the deleted topic that has lost its name; else of the newest snapshot
 *     --as         a copy of the latest deleted topic; else of the last snapshot before the removals that are kept,
 *                  or before the latest one that is not; else of the newest
 *     --at         a copy of the newest snapshot up to that time
 */
import { StorageError } from '../../runtime/errors.ts';
import type { Kept } from '../../topics/undo.ts';

export interface RestoreRequest {
  /** A name, or the id of a deleted topic that has lost its name. */
  readonly topic: string;
  readonly as?: string | undefined;
  /** Wall time. */
  readonly at?: number | undefined;
  readonly isDryRun?: boolean | undefined;
}

export type RestorePlan =
  | { readonly kind: 'undo' | 'deleted'; readonly kept: Kept }
  | { readonly kind: 'snapshot'; readonly until: number | undefined };

/** @param kept what can be brought back under this name, newest first */
export function planRestore({ topic, as = topic, at }: RestoreRequest, kept: readonly Kept[]): RestorePlan {
  const [newest] = kept;
  if (at !== undefined || newest === undefined) return { kind: 'snapshot', until: at };
  const own = kept.find(({ state }) => state !== 'replaced');
  if (own !== undefined && as === topic) return { kind: 'undo', kept: own };
  return newest.deletedAt === undefined ? { kind: 'snapshot', until: newest.at } : { kind: 'deleted', kept: newest };
}

/** A copy never overwrites a topic. */
export function nameTakenError(name: string, { topic, at }: RestoreRequest, plan?: RestorePlan): StorageError {
  const command = `robust-server topic restore ${topic}${at === undefined ? '' : ` --at ${new Date(at).toISOString()}`}`;
  let why = 'exists or is being restored';
  if (name === topic && plan?.kind === 'deleted') why = 'was created anew after its deletion';
  else if (name === topic && plan !== undefined && at === undefined) why = 'exists, and has no removal to undo';
  return new StorageError('TOPIC_EXISTS', `topic ${name} ${why}, and a restore never overwrites`, {
    hint: `Restore it under another name: ${command} --as ${name.slice(0, 240)}-restored`,
  });
}
