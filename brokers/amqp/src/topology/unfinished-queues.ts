import { RobustError } from '@robustmq/core';
import type { QueueIdentity, QueueStore } from '../model/stored-queue.ts';
import { keptKeyOf, type QueueEntry } from './entries.ts';
import type { Change, TopologyRows } from './rows.ts';

/** What finishing a queue needs from the topology. */
interface TopologyChanges {
  commit(change: Change): Promise<boolean>;
  dropBindingsOf(id: string): Promise<void>;
  identityOf(entry: QueueEntry): QueueIdentity;
  isClosed(): boolean;
}

/**
 * A topic-backed queue is created and deleted in two steps, so that any node can complete the change after a crash. The
 * first step marks its row as unfinished, and this class runs the second. Callers hold the lock on the queue's name.
 */
export class UnfinishedQueues {
  readonly #rows: TopologyRows;
  readonly #store: QueueStore;
  readonly #topology: TopologyChanges;

  constructor(rows: TopologyRows, store: QueueStore, topology: TopologyChanges) {
    this.#rows = rows;
    this.#store = store;
    this.#topology = topology;
  }

  /** Creates or deletes the topic of a queue whose row is marked unfinished, then records the completion in Meta. */
  async finish(key: string, onHidden?: () => void): Promise<void> {
    const topology = this.#topology;
    const row = this.#rows.get(key);
    if (row?.kind !== 'queue' || row.unfinished === undefined) return;
    const { unfinished, ...finished } = row;
    const commit = async (change: Change): Promise<boolean> =>
      this.#rows.get(key) === row && (await topology.commit({ ...change, unchanged: [key] }));
    const kept = this.#rows.kept.get(keptKeyOf(key));
    const keptKeys = kept === undefined ? [] : [keptKeyOf(key)];
    if (unfinished === 'deleting') {
      await topology.dropBindingsOf(row.id);
      onHidden?.();
      const isKept = await this.#store.destroy(topology.identityOf(row), kept);
      await commit({ deletes: isKept ? [key] : [key, ...keptKeys] });
      return;
    }
    try {
      await this.#store.create(topology.identityOf(row));
    } catch (error) {
      // a queue that can never be created must release its name
      const isFinal = error instanceof RobustError && !error.retryable && !topology.isClosed();
      if (isFinal && (await commit({ puts: [[key, { ...row, unfinished: 'deleting' }]] }))) await this.finish(key);
      throw error;
    }
    await commit({ puts: [[key, finished]], deletes: keptKeys });
  }
}
