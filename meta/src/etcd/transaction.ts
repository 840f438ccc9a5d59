/**
 * Translates mutations to etcd transactions. Besides its rows, each mutation writes a key named after its id with the
 * outcome, applied or refused. A retry therefore changes nothing and gets the original result. These keys are attached
 * to a lease and expire with it.
 *
 * etcd allows 128 operations per nesting level of a transaction, minus those of the enclosing levels, so large sets of
 * changes are nested one level deeper.
 */

import type { MetaMutation } from '@robustmq/core';
import { changesOfMutation, checkMutation, META_LIMITS } from '@robustmq/core/internal/meta';
import type { RequestOp, TxnRequest, TxnResponse } from './schema.ts';

const APPLIED = Buffer.from('applied');
const REFUSED = Buffer.from('refused');
/** Maximum number of changes per nesting level. */
const MAX_CHANGES_PER_LEVEL = 64;
/**
 * The maximum number of mutations per transaction. A mutation shares a transaction only if it has fewer operations than
 * this.
 */
const MAX_GROUP = 32;

/** Maps rows and mutation ids to etcd keys. */
export interface Keys {
  row(key: string): Buffer;
  id(id: string): Buffer;
}

/** The outcome of a mutation, and its revision. */
export interface MutationOutcome {
  readonly applied: boolean;
  readonly revision: number;
}

/** Builds the transaction for one group from {@link groupsOf}. */
export function transactionOf(mutations: readonly MetaMutation[], keys: Keys, lease: bigint): TxnRequest {
  const [first, ...more] = mutations.map((mutation) => idempotentTxn(mutation, keys, lease));
  if (first !== undefined && more.length === 0) return first;
  return { success: [first ?? {}, ...more].map((request_txn) => ({ request_txn })) };
}

export function outcomesOf(mutations: readonly MetaMutation[], response: TxnResponse): MutationOutcome[] {
  const { revision } = response.header;
  const each = mutations.length === 1 ? [response] : response.responses.map(({ response_txn }) => response_txn);
  return each.map((one) => {
    const [answer] = one?.responses ?? [];
    if (one?.succeeded === true) return { applied: answer?.response_txn?.succeeded === true, revision };
    const before = answer?.response_range?.kvs[0];
    return { applied: before?.value.equals(APPLIED) === true, revision: before?.mod_revision ?? revision };
  });
}

/**
 * Groups mutations in order. A group's guards are evaluated against the rows as they were before the group, so no
 * mutation may depend on a key that an earlier one in its group changes.
 * @throws META_LIMIT
 */
export function groupsOf(mutations: readonly MetaMutation[]): MetaMutation[][] {
  const groups: MetaMutation[][] = [];
  let changed = new Set<string>();
  let bytes = 0;
  for (const mutation of mutations) {
    const { id, guards = [] } = mutation;
    const changes = [...changesOfMutation(mutation).keys()];
    const group = groups.at(-1);
    const size = checkMutation(mutation);
    const fits =
      group !== undefined &&
      group.length < MAX_GROUP &&
      bytes + size <= META_LIMITS.bytes &&
      [...group, mutation].every((one) => operationsOf(one) < MAX_GROUP) &&
      ![...guards.map(({ key }) => key), ...changes].some((key) => changed.has(key)) &&
      !group.some((other) => other.id === id);
    if (fits) {
      group.push(mutation);
      bytes += size;
    } else {
      groups.push([mutation]);
      changed = new Set();
      bytes = size;
    }
    for (const key of changes) changed.add(key);
  }
  return groups;
}

function operationsOf({ guards = [], puts = [], deletes = [] }: MetaMutation): number {
  return guards.length + puts.length + deletes.length;
}

function idempotentTxn(mutation: MetaMutation, keys: Keys, lease: bigint): TxnRequest {
  const id = keys.id(mutation.id);
  const result = (value: Buffer): RequestOp => ({ request_put: { key: id, value, lease } });
  const changes = [...changesOfMutation(mutation)].map(
    ([key, value]): RequestOp =>
      value === undefined
        ? { request_delete_range: { key: keys.row(key) } }
        : { request_put: { key: keys.row(key), value } },
  );
  const guardedTxn: TxnRequest = {
    compare: (mutation.guards ?? []).map(({ key, revision }) => revisionEquals(keys.row(key), revision)),
    success: [result(APPLIED), ...nestIfLarge(changes)],
    failure: [result(REFUSED)],
  };
  return {
    compare: [revisionEquals(id, 0)],
    success: [{ request_txn: guardedTxn }],
    failure: [{ request_range: { key: id } }],
  };
}

function revisionEquals(key: Buffer, revision: number): NonNullable<TxnRequest['compare']>[number] {
  return { target: 2, key, mod_revision: revision };
}

function nestIfLarge(changes: readonly RequestOp[]): readonly RequestOp[] {
  if (changes.length <= MAX_CHANGES_PER_LEVEL) return changes;
  return [changes.slice(0, MAX_CHANGES_PER_LEVEL), changes.slice(MAX_CHANGES_PER_LEVEL)].map((success) => ({
    request_txn: { success },
  }));
}
