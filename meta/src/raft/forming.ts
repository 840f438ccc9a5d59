import { systemClock } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { MetaMember } from '../meta-member.ts';
import { usesAddrs } from './begin.ts';
import type { MemberDirectory } from './member-directory.ts';
import type { MemberStatus } from './member-status.ts';
import type { RaftMetaOptions } from './options.ts';

const POLL_INTERVAL_MS = 50;
/** The other nodes normally join well within this time. */
const WARN_AFTER_MS = 3000;

/** Implements `MetaMember.formed`. */
export async function finishForming(
  directory: MemberDirectory,
  member: Pick<MetaMember, 'status'>,
  options: RaftMetaOptions,
): Promise<void> {
  if (usesAddrs(options)) await untilSecondMember(member, options);
  await directory.saveIdentity({ ...(await directory.identity()), isForming: false });
}

async function untilSecondMember(
  member: Pick<MetaMember, 'status'>,
  { addrs = [], clock = systemClock, signal, logger }: RaftMetaOptions,
): Promise<void> {
  const warning = clock.timer(WARN_AFTER_MS, () =>
    logger.warn({}, `this node has founded a cluster, and waits for one of ${addrs.slice(1).join(', ')} to join`),
  );
  try {
    while (!hasSecondMember(await member.status())) await sleep({ clock, ...(signal && { signal }) }, POLL_INTERVAL_MS);
  } finally {
    warning.cancel();
  }
}

/** A membership row is not enough: the admitted node may have crashed before it stored anything. */
function hasSecondMember({ id: own, commit, members }: MemberStatus): boolean {
  return members.some(({ id, isVoter, lag = commit }) => id !== own && (isVoter || lag < commit));
}
