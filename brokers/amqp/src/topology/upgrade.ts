import type { StorageAdapter } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import { type ExchangeEntry, featureOf, type PolicyEntry } from './entries.ts';

/**
 * Refuses an entry that a node of an older release would skip. Messages would then be treated differently depending on
 * the node that handles them.
 * @throws PRECONDITION_FAILED
 */
export async function checkAllNodesUnderstand(
  storage: StorageAdapter,
  entry: PolicyEntry | ExchangeEntry,
): Promise<void> {
  const feature = featureOf(entry);
  const older = feature === undefined ? undefined : await storage.findNodeWithout?.(feature);
  if (older === undefined) return;
  const what = entry.kind === 'policy' ? 'policies' : `${entry.routing} exchanges`;
  throw new AmqpError(
    'PRECONDITION_FAILED',
    `node ${older} runs an older release, which does not support ${what}. Upgrade or remove that node first`,
  );
}
