import { type Api, defineApi, MAX_CONCURRENT_CALLS, NO_RESPONSE, type RequestContext } from '../api/api.ts';
import { clusterBrokers } from '../api/cluster-brokers.ts';
import { outcomeOf } from '../api/outcome.ts';
import { isFailure } from '../api/partition.ts';
import { coordinatorFailure } from '../coordinator/failure.ts';
import { ERRORS } from '../error-codes.ts';
import { groupFor } from '../groups/call-group.ts';
import { findCoordinatorSchema } from '../schema/find-coordinator.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { transactionFor } from '../transactions/change-transaction.ts';

const GROUP = 0;
const TRANSACTION = 1;

/** Returns the coordinator of a group or a transactional id. */
export const findCoordinator: Api = defineApi(
  findCoordinatorSchema,
  async ({ key, keyType, coordinatorKeys }, context) => {
    const { groups, transactions } = context.services;
    if ((keyType === TRANSACTION ? transactions.state : groups).isCutOff) {
      context.disconnectIsolated();
      return NO_RESPONSE;
    }
    const find = async (one: string) => ({
      key: one,
      ...coordinatorResult(await coordinatorOf(one, keyType, context), context),
    });
    if (context.version < 4) return { ...(await find(key)), coordinators: [] };
    return {
      ...coordinatorResult(context.services.node.id, context),
      coordinators: await context.pace.map(coordinatorKeys, find, MAX_CONCURRENT_CALLS),
    };
  },
);

function coordinatorResult(found: number | KafkaFailure, context: RequestContext) {
  const broker = clusterBrokers(context).find(({ nodeId }) => nodeId === found);
  if (broker !== undefined) return { ...broker, errorCode: ERRORS.NONE as number, errorMessage: null };
  const refusal =
    typeof found === 'number' ? failure('COORDINATOR_NOT_AVAILABLE', `node ${found} cannot be reached now`) : found;
  return { nodeId: -1, host: '', port: -1, ...outcomeOf(refusal, context) };
}

/** Returns the coordinator's node id, or the reason why there is none. */
async function coordinatorOf(key: string, keyType: number, context: RequestContext): Promise<number | KafkaFailure> {
  if (keyType !== GROUP && keyType !== TRANSACTION)
    return failure('INVALID_REQUEST', `coordinator type ${keyType} is not supported`);
  const { groups, transactions } = context.services;
  const [host, find] = keyType === GROUP ? [groups, groupFor] : [transactions.state, transactionFor];
  const found = find(context, 'describe', key);
  return isFailure(found) ? found : host.owner(found.id).catch((error: unknown) => coordinatorFailure(error, context));
}
