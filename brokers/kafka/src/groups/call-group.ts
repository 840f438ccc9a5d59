import type { StateHost } from '@robustmq/broker-common/internal/state';
import { type Operation, RobustError } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { coordinatorFailure } from '../coordinator/failure.ts';
import { validateId } from '../coordinator/records.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { clientGroup, groupInTenant } from '../tenant.ts';
import type { GroupCommand, GroupUser } from './commands.ts';
import { NOT_OWNER } from './ownership.ts';
import type { Reply } from './step-context.ts';

/** Authorizes the operation and returns the group's internal id. */
export function groupFor(
  context: RequestContext,
  operation: 'read' | 'describe' | 'delete',
  name: string,
): { readonly id: string; readonly user: GroupUser } | KafkaFailure {
  const { services, principal } = context;
  const may = (affectsOthers: boolean): boolean =>
    services.authorizer.wouldAllow(principal, operation, { type: 'group', name, affectsOthers });
  // only the coordinator knows whose group it is
  const isConfined = operation === 'read' && !may(true) && may(false);
  const refused = isConfined ? undefined : groupRefusal(context, operation, name);
  if (refused !== undefined) return refused;
  const invalid = validateId(name, 'group id');
  if (invalid !== undefined) return failure('INVALID_GROUP_ID', invalid);
  return { id: groupInTenant(principal, name), user: { name: principal.name, isConfined } };
}

export function groupRefusal(
  { services, principal }: RequestContext,
  operation: Operation,
  name: string,
): KafkaFailure | undefined {
  if (services.authorizer.authorize(principal, operation, { type: 'group', name })) return undefined;
  return failure('GROUP_AUTHORIZATION_FAILED', `${principal.name} may not ${operation} group ${name}`);
}

/** Like {@link StateHost.request}, but maps errors to Kafka failures. */
export function callGroup<A>(
  context: RequestContext,
  group: string,
  command: (to: Reply<A>) => GroupCommand,
): Promise<A | KafkaFailure> {
  return context.services.groups.request<A | typeof NOT_OWNER>(group, command).then(
    (answer) => (answer === NOT_OWNER ? notOwner(context, group) : answer),
    (error: unknown) => coordinatorFailure(error, context),
  );
}

/** For requests that wait for other members. Notifies the group if the client disconnects. */
export async function callGroupAndWait<A>(
  context: RequestContext,
  group: string,
  command: (to: Reply<A>) => GroupCommand,
): Promise<A | KafkaFailure> {
  const { signal, services } = context;
  const closingError = (): RobustError =>
    new RobustError('NOT_COORDINATOR', 'the connection is closing', { retryable: true });
  let waiting: Reply<A> | undefined;
  const hangUp = (): void => {
    if (waiting === undefined) return;
    waiting.failed(closingError());
    try {
      services.groups.run(group, { type: 'hangUp', group, to: waiting });
    } catch {
      // the state that tracked this waiter is gone too
    }
  };
  signal.addEventListener('abort', hangUp, { once: true });
  try {
    return await callGroup<A>(context, group, (to) => {
      // the client disconnected while the group was loading
      if (signal.aborted) throw closingError();
      waiting = to;
      return command(to);
    });
  } finally {
    signal.removeEventListener('abort', hangUp);
  }
}

function notOwner(context: RequestContext, group: string): KafkaFailure {
  const { principal } = context;
  const name = clientGroup(principal, group) ?? group;
  groupRefusal(context, 'read', name); // for the audit log
  return failure(
    'GROUP_AUTHORIZATION_FAILED',
    `the group ${name} is not ${principal.name}'s own. Use a new group id, or ask for a rule that allows read on it`,
  );
}
