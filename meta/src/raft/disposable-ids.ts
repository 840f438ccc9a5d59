/** Assigns ids to disposable brokers from a counter, since their rows are deleted when they are removed. */
import type { ErrorJson, MetaGuard, MetaMutation } from '@robustmq/core';
import {
  admittedNodeRow,
  DISPOSABLE_IDS_KEY,
  type DisposableIds,
  disposableIdsCodec,
  LAST_DISPOSABLE_ID,
} from '@robustmq/core/internal';
import { MEMBER_PREFIX, type MemberRow, memberCodec, PLACEHOLDER_DISK } from './member-rows.ts';

/**
 * A member row that reserves the counter's next id. An older release knows no counter, and gives a node the highest id
 * of a member row plus one. This row keeps it from reusing an id after a rollback.
 */
const PLACEHOLDER: MemberRow = { address: '', disk: PLACEHOLDER_DISK, isRemoved: true, isDisposable: true };

/** The id for a new disposable broker and the change that admits it, or `undefined` if the ids are used up. */
export function nextDisposable(
  disk: string,
  members: ReadonlyMap<number, MemberRow & { readonly revision: number }>,
  { next, joined, guard }: DisposableIds & { readonly guard: MetaGuard },
): { readonly id: number; readonly change: Omit<MetaMutation, 'id'> } | undefined {
  const placeholders = [...members].flatMap(([id, row]) => (row.disk === PLACEHOLDER.disk ? id : []));
  const freeFrom = (first: number): number => {
    let free = first;
    while (members.has(free) && !placeholders.includes(free)) free++;
    return free;
  };
  const id = freeFrom(next);
  const following = freeFrom(id + 1);
  if (id > LAST_DISPOSABLE_ID) return undefined;
  const guardOf = (node: number): MetaGuard => ({
    key: `${MEMBER_PREFIX}${node}`,
    revision: members.get(node)?.revision ?? 0,
  });
  const change = {
    guards: [guard, guardOf(id), guardOf(following)],
    puts: [
      { key: `${MEMBER_PREFIX}${id}`, value: memberCodec.encode({ address: '', disk, isDisposable: true }) },
      { key: `${MEMBER_PREFIX}${following}`, value: memberCodec.encode(PLACEHOLDER) },
      { key: DISPOSABLE_IDS_KEY, value: disposableIdsCodec.encode({ next: following, joined: joined + 1 }) },
      admittedNodeRow(id),
    ],
    deletes: placeholders.filter((old) => old !== id && old !== following).map((old) => `${MEMBER_PREFIX}${old}`),
  };
  return { id, change };
}

export const IDS_USED_UP: ErrorJson = {
  code: 'JOIN_REFUSED',
  message: `the cluster has assigned all ids for disposable brokers, up to ${LAST_DISPOSABLE_ID}`,
  hint: 'Start brokers without node.disposable, or restore a snapshot into a new cluster',
};

export function disposablesUnsupported(message: string): ErrorJson {
  return {
    code: 'ROLES_INVALID',
    message,
    hint: 'Upgrade all nodes first, and remove those that will not return. Or leave out node.disposable',
  };
}
