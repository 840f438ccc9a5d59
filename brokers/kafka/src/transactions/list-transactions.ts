import { trustedTime } from '@robustmq/core/internal/runtime';
import { type Api, defineApi } from '../api/api.ts';
import { isFailure } from '../api/partition.ts';
import { coordinatorFailure } from '../coordinator/failure.ts';
import { listTransactionsSchema } from '../schema/list-transactions.ts';
import { clientGroup } from '../tenant.ts';
import { codeOf, transactionFor } from './change-transaction.ts';
import { STATES } from './records.ts';
import type { TransactionEntry } from './transaction-machine.ts';

/** Lists the transactions that this node coordinates. The client queries the other nodes itself. */
export const listTransactions: Api = defineApi(
  listTransactionsSchema,
  async ({ stateFilters, producerIdFilters, durationFilter }, context) => {
    const { services, principal, pace } = context;
    const unknownStateFilters = stateFilters.filter((state) => !KNOWN_STATES.has(state));
    const all = await services.transactions.state
      .requestAll<TransactionEntry>((to) => ({ type: 'list', to }))
      .catch((error: unknown) => coordinatorFailure(error, context).error);
    const [states, producers] = [new Set(stateFilters), new Set(producerIdFilters)];
    const mayListAll = services.authorizer.authorize(principal, 'describe', { type: 'cluster' });
    const now = trustedTime(services.clock);
    const shown = await pace.map(typeof all === 'string' ? [] : all, ([id, { state, producerId, begunAt }]) => {
      const name = clientGroup(principal, id);
      const isWanted =
        matchesFilter(states, state) &&
        matchesFilter(producers, producerId) &&
        (durationFilter < 0 || now - begunAt > durationFilter);
      if (!isWanted || name === undefined) return [];
      if (!mayListAll && isFailure(transactionFor(context, 'describe', name))) return [];
      return [{ transactionalId: name, producerId, transactionState: state }];
    });
    return { errorCode: codeOf(all, context), unknownStateFilters, transactionStates: shown.flat() };
  },
);

/** The states that a filter may name, including two that Kafka has but that never occur here. */
const KNOWN_STATES: ReadonlySet<string> = new Set([...STATES, 'Dead', 'PrepareEpochFence']);

function matchesFilter<Value>(filter: ReadonlySet<Value>, value: Value): boolean {
  return filter.size === 0 || filter.has(value);
}
