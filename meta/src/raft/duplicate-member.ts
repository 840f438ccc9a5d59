import { RobustError } from '@robustmq/core';
import type { NodeLinks } from '@robustmq/proto';
import type { MemberDirectory } from './member-directory.ts';
import { addressOf } from './member-rows.ts';
import { WHO } from './peer-calls.ts';

/** How long to wait for a node at the previous address to respond. */
const DUPLICATE_CHECK_MS = 5000;

/**
 * Throws if another process runs as this member at its last address, which a clone may still advertise. The two would
 * vote twice.
 * @throws NODE_TWICE
 */
export async function refuseDuplicate(
  links: NodeLinks,
  directory: MemberDirectory,
  id: number,
  address: string,
): Promise<void> {
  const before = await directory.lastAddress();
  const at = addressOf(before);
  if (at !== undefined) {
    const answer = await links.callAt(at, WHO, [], { timeoutMs: DUPLICATE_CHECK_MS }).catch(() => undefined);
    if (answer !== undefined && Buffer.from(answer).toString() === `${id}`)
      throw new RobustError('NODE_TWICE', `node ${id} runs already, at ${before}`, {
        hint: 'This is a copy of its data directory. Stop one of the two, or let this one join with an empty directory',
      });
  }
  if (before !== address) await directory.saveAddress(address);
}
