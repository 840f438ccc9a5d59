/** Reads what a snapshot needs besides records, in the order that makes it agree with the cut. */
import { type AskNodes, type Cut, cutLogs, whileHeld } from './cut.ts';
import type { BlobRef, SavedRow } from './format.ts';
import { type LiveCluster, readTopics, type TopicAtCut } from './live-topics.ts';
import { saveRows } from './meta-rows.ts';
import { readTableRows } from './table-rows.ts';

export interface StateAtCut {
  /** The snapshot has all that was acknowledged before this time. */
  readonly takenAt: number;
  readonly cut: Cut;
  readonly topics: readonly TopicAtCut[];
  readonly rows: readonly BlobRef[];
}

/** @param before the topics whose shards the caller has opened. @throws SNAPSHOT_DISTURBED */
export async function stateAtCut(
  cluster: LiveCluster,
  { ask, holder }: { readonly ask: AskNodes; readonly holder: string },
  before: readonly TopicAtCut[],
  putRows: (rows: AsyncIterable<SavedRow> | readonly SavedRow[]) => Promise<BlobRef[]>,
): Promise<StateAtCut> {
  const tables = await readTableRows(cluster.meta);
  const takenAt = Math.floor(cluster.clock.wall());
  const cut = await cutLogs(ask, holder, whileHeld(cluster));
  // read after the cut, so that everything its records refer to exists
  const topics = await readTopics(cluster, before);
  return { takenAt, cut, topics, rows: [...(await saveRows(cluster.meta, putRows)), ...(await putRows(tables))] };
}
