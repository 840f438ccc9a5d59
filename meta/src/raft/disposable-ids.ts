/** Assigns ids to disposable brokers from a counter, since their rows are deleted when they are removed. */

import type { MetaGuard, MetaMutation } from '@robustmq/core';
import {
  admittedNodeRow,
  DISPOSABLE_IDS_KEY,
  type DisposableIds,
  disposableIdsCodec,
  LAST_DISPOSABLE_ID,
} from '@robustmq/core/internal/cluster';
import type { ErrorJson } from '@robustmq/core/internal/runtime';
import { isPlaceholder } from '../stored/placeholder.ts';
import { MEMBER_PREFIX, type MemberRow, memberCodec } from './member-rows.ts';

/** The id for a new disposable broker and the change that admits it, or `undefined` if the ids are used up. */
export function nextDisposable(
  disk: string,
  members: ReadonlyMap<number, MemberRow & { readonly revision: number }>,
  { next, joined, guard }: DisposableIds & { readonly guard: MetaGuard },
): { readonly id: number; readonly change: Omit<MetaMutation, 'id'> } | undefined {
  const placeholders = [...members].flatMap(([id, row]) => (isPlaceholder(row) ? id : []));
  let id = next;
  while (members.has(id) && !placeholders.includes(id)) id++;
  if (id > LAST_DISPOSABLE_ID) return undefined;
  const change = {
    guards: [guard, { key: `${MEMBER_PREFIX}${id}`, revision: members.get(id)?.revision ?? 0 }],
    puts: [
      { key: `${MEMBER_PREFIX}${id}`, value: memberCodec.encode({ address: '', disk, isDisposable: true }) },
      { key: DISPOSABLE_IDS_KEY, value: disposableIdsCodec.encode({ next: id + 1, joined: joined + 1 }) },
      admittedNodeRow(id),
    ],
    deletes: placeholders.filter((other) => other !== id).map((other) => `${MEMBER_PREFIX}${other}`),
  };
  return { id, change };
}

export const IDS_USED_UP: ErrorJson = {
  code: 'JOIN_REFUSED',
  message: `the cluster has assigned all ids for disposable brokers, up to ${LAST_DISPOSABLE_ID}`,
  hint: 'Start brokers without node.disposable, or restore a snapshot into a new cluster',
};
