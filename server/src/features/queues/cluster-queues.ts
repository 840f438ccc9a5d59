import { systemRandom } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { AdminContext } from '../../admin/context.ts';
import { lacksBrokers, noBrokerError } from '../../admin/explain-error.ts';
import { type NodeResponses, withAbsentOwners } from '../../admin/node-reports.ts';
import { LocalQueues, type QueuePage, ROWS_PER_PAGE } from './local-queues.ts';
import { combine, idOf, type QueueRow } from './queue-row.ts';

const TIME_SLICE_MS = 2;

export interface ClusterQueues {
  /** By {@link idOf}. */
  readonly rows: ReadonlyMap<string, QueueRow>;
  /** Nodes whose queues are missing, wholly or in part. */
  readonly silent?: readonly number[];
  /** Those of `silent` that did respond, but cannot read all their queues, as while they wait for a hung node. */
  readonly partial?: readonly number[];
}

/** Collects the queues of all nodes, each once. With `isFresh`, no node reuses its last sample. */
export async function gatherQueues(context: AdminContext, isFresh = false): Promise<ClusterQueues> {
  const storage = context.storage();
  if (lacksBrokers(storage) && storage.topic('__queues') !== undefined) throw noBrokerError();
  const pace = new Pace(context.clock, TIME_SLICE_MS);
  const listing = systemRandom.uuid();
  const rows = new Map<string, QueueRow>();
  const first = await context.reports.all(ownQueues, { listing, from: 0, isFresh });
  const silent = new Set(first.silent);
  const partial: number[] = [];
  const readRest = async ({ node, answer }: NodeResponses<QueuePage>['answers'][number]): Promise<void> => {
    let page: QueuePage | undefined = answer;
    for (let from = ROWS_PER_PAGE; page !== undefined; from += ROWS_PER_PAGE) {
      for (const row of page.rows) {
        const id = idOf(row);
        const known = rows.get(id);
        rows.set(id, known === undefined ? row : combine(known, row));
      }
      await pace.turn();
      if (!page.hasMore) break;
      page = await context.reports.one(node, ownQueues, { listing, from }).catch(() => undefined);
    }
    if (page?.isComplete === true) return;
    const id = node ?? context.status().nodeId;
    silent.add(id);
    if (page !== undefined) partial.push(id);
  };
  await Promise.all(first.answers.map(readRest));
  await pace.map(rows, ([id, { isSecondary }]) => isSecondary && rows.delete(id));
  if (storage.cluster !== undefined)
    await pace.map([...storage.topics()], (topic) => {
      if (storage.topicById(topic.id) === undefined) return;
      for (const node of withAbsentOwners({ answers: first.answers }, storage, [topic]).silent ?? []) silent.add(node);
    });
  return { rows, ...(silent.size > 0 && { silent: [...silent] }), ...(partial.length > 0 && { partial }) };
}

export function ownQueues(
  context: AdminContext,
  { listing, from, isFresh }: { readonly listing: string; readonly from: number; readonly isFresh?: boolean },
): Promise<QueuePage> {
  return context.services.get(LocalQueues).page(listing, from, isFresh);
}
