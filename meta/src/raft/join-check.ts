import { hasRole, NODE_ROLES } from '@robustmq/core/internal/broker';
import { hostPortProblem } from '@robustmq/core/internal/config';
import type { JoinAnswer, JoinRequest } from './join.ts';
import { addressOf } from './member-rows.ts';

/** Refuses a request that no valid configuration results in. Its row would be permanent, and Raft would dial it. */
export function invalidRequestRefusal(request: JoinRequest): JoinAnswer | undefined {
  const problem = problemOf(request);
  if (problem === undefined) return undefined;
  const message = `the request to join is invalid: ${problem}`;
  return { refused: { code: 'JOIN_REFUSED', message, hint: 'See JoinRequest in meta.proto', retryable: false } };
}

function problemOf({ disk, id, roles = NODE_ROLES, address }: JoinRequest): string | undefined {
  if (disk === '') return 'disk is empty';
  if (id !== undefined && id < 1) return `${id} is not a valid node id`;
  if (roles.length === 0 || NODE_ROLES.filter((role) => roles.includes(role)).length !== roles.length)
    return `roles must be one or more of ${NODE_ROLES.join(', ')}, each listed once`;
  if (!hasRole({ roles }, 'meta')) return address === '' ? undefined : 'a node without the role meta has no address';
  const problem = hostPortProblem(address)?.message ?? (addressOf(address) ? undefined : 'is not a valid host:port');
  return problem && `the address ${JSON.stringify(address)} ${problem}`;
}
