import { MessageChannel } from 'node:worker_threads';
import { isStorageError, systemClock, systemRandom } from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';
import { errorToJson, messageWithHint, sleep } from '@robustmq/core/internal/runtime';
import type { Admission, JoinRequest } from './join.ts';
import type { MemberDirectory } from './member-directory.ts';
import type { RaftMetaOptions } from './options.ts';
import { NoResponseError, requestJoin } from './request-join.ts';

const RETRY_MS = 400;
/**
 * The join fails after this many consecutive dropped connections. A node that is starting drops them only for a moment;
 * one that keeps doing so has other TLS settings, or is not a member.
 */
const MAX_DROPPED = 4;

interface JoinTarget {
  readonly members: readonly string[];
  readonly token: string;
  readonly directory: MemberDirectory;
}

/**
 * Tries `members` in turn until one responds. Messages refer to the first, which the operator specified.
 * @throws the errors of `requestJoin`
 */
export async function joinWhenUp(
  request: JoinRequest,
  { members, token, directory }: JoinTarget,
  options: RaftMetaOptions,
): Promise<Admission> {
  const { host, port, tls, signal, clock = systemClock, random = systemRandom, logger } = options;
  const listen = hasRole(options, 'meta') ? { host, port } : undefined;
  const asking = { token, listen, clock, random, signal, ...(tls && { tls }) };
  let detail = '';
  let dropped = 0;
  options.opening?.({ health: () => ({ status: detail === '' ? 'ok' : 'failed', detail }) });
  // the clock's timers do not keep a process alive, and nothing else is open between two attempts
  const { port1: keepAlive } = new MessageChannel();
  keepAlive.ref();
  try {
    for (; ; await sleep({ clock, ...(signal && { signal }) }, RETRY_MS))
      for (const member of members)
        try {
          signal?.throwIfAborted();
          await directory.refuseOtherDisk(request.disk);
          return await requestJoin(request, { where: member, ...asking });
        } catch (error) {
          signal?.throwIfAborted();
          if (!(error instanceof NoResponseError || (isStorageError(error) && error.retryable))) throw error;
          if (member !== members[0]) continue;
          dropped = error instanceof NoResponseError && error.wasDropped ? dropped + 1 : 0;
          if (dropped >= MAX_DROPPED) throw error;
          const before = detail;
          detail = `waiting to join the cluster: ${messageWithHint(errorToJson(error))}`;
          if (before === '' || (detail !== before && !(error instanceof NoResponseError))) logger.warn({}, detail);
        }
  } finally {
    detail = '';
    keepAlive.close();
  }
}
