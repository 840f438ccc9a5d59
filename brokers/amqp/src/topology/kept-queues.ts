import type { BrokerContext } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { QueueStore } from '../model/stored-queue.ts';
import { progressNameOf, topicOfQueue } from '../queue/topics.ts';
import type { Catalog, ResolvedBinding } from './catalog.ts';
import { type KeptBinding, type KeptQueue, keptKeyOf, keyOf, type QueueEntry } from './entries.ts';
import { loadTable, saveTable } from './fields.ts';
import type { NameLocks } from './name-locks.ts';
import type { Change, TopologyRows } from './rows.ts';

/** Of the bindings that are kept with one queue, as JSON. */
const MAX_BINDINGS_BYTES = 512 * 1024;

interface TopologyChanges {
  readonly catalog: Catalog;
  readonly rows: TopologyRows;
  readonly store: QueueStore;
  readonly locks: NameLocks;
  commit(change: Change): Promise<boolean>;
  bind(binding: ResolvedBinding): Promise<unknown>;
}

/**
 * A queue that is deleted with its topic is kept for as long as that deletion can be undone. Its declaration and
 * bindings are in one row, and its progress stays where it is.
 *
 *     kept -> the topic is restored       -> the queue returns
 *          -> its name is declared again  -> the new queue continues the progress, in which the backlog is skipped
 *          -> the undo ends               -> the row and the progress are deleted
 */
export class KeptQueues {
  readonly #ctx: Pick<BrokerContext, 'clock' | 'logger'>;
  readonly #topology: TopologyChanges;

  constructor(ctx: Pick<BrokerContext, 'clock' | 'logger'>, topology: TopologyChanges) {
    this.#ctx = ctx;
    this.#topology = topology;
  }

  /** The change that keeps a queue. Commit it with the first step of the deletion, which leaves the bindings. */
  async keep({ unfinished: _, ...queue }: QueueEntry, isOrphan: boolean): Promise<Pick<Change, 'keeps'>> {
    const { catalog, store } = this.#topology;
    if ((await store.undo?.isOn()) !== true) return {};
    const bindings: KeptBinding[] = [];
    let bytes = 0;
    for (const { source, routing, routingKey, arguments: table } of catalog.bindingsTo(queue.id)) {
      const exchange = catalog.byId(source)?.name;
      if (exchange === undefined) continue;
      const binding = { exchange, routing, routingKey, arguments: saveTable(table) };
      bytes += Buffer.byteLength(JSON.stringify(binding));
      if (bytes <= MAX_BINDINGS_BYTES) bindings.push(binding);
    }
    if (bytes > MAX_BINDINGS_BYTES)
      this.#ctx.logger.warn(
        { vhost: queue.vhost, queue: queue.name, kept: bindings.length },
        'a deleted AMQP queue has too many bindings, so a restore of its topic brings back only some',
      );
    return { keeps: { queue, bindings, topic: topicOfQueue(catalog.identityOf(queue)), isOrphan } };
  }

  /** The progress that a new queue with this key continues, if any. */
  progressFor(key: string): string | undefined {
    const kept = this.#topology.rows.kept.get(keptKeyOf(key));
    return kept && progressNameOf(kept.queue);
  }

  /** Brings the queue with this key back or gives it up, if either is due. The caller holds the lock on its name. */
  async settle(key: string): Promise<void> {
    const { rows, store, catalog, commit } = this.#topology;
    const [kept, row] = [rows.kept.get(keptKeyOf(key)), rows.get(key)];
    if (kept === undefined || (row?.kind === 'queue' && row.unfinished !== undefined)) return;
    const unchanged = [key, keptKeyOf(key)];
    const isSame = (): boolean => rows.kept.get(keptKeyOf(key)) === kept && rows.get(key) === row;
    if (row === undefined) {
      const identity = catalog.identityOf(kept.queue);
      const outcome = await store.undo?.outcomeOf(identity);
      if (outcome === 'kept' || !isSame()) return;
      if (outcome === 'gone') await store.undo?.forget(identity);
      else {
        // it waits for its virtual host, and for an in-memory queue to release the name
        const host = catalog.host(identity.vhost);
        if (host === undefined || host.queues.get(identity.name) !== undefined) return;
        if (!(await commit({ unchanged, puts: [[key, kept.queue]] }))) return;
        this.#ctx.logger.info(
          { vhost: identity.vhost, queue: identity.name },
          'an AMQP queue was restored with its topic',
        );
      }
    }
    await this.#bindAgain(kept);
    if (rows.kept.get(keptKeyOf(key)) === kept)
      await commit({ unchanged: [keptKeyOf(key)], deletes: [keptKeyOf(key)] });
  }

  /** Like {@link settle}, for the queues of this topic, or for all. */
  async settleAll(topic?: string): Promise<void> {
    const { rows, store, catalog, locks } = this.#topology;
    const pace = new Pace(this.#ctx.clock);
    for (const { queue } of [...rows.kept.values()].filter((kept) => (topic ?? kept.topic) === kept.topic)) {
      await pace.step();
      if ((await store.undo?.outcomeOf(catalog.identityOf(queue))) === 'kept') continue;
      const key = keyOf('queue', queue.vhost, queue.name);
      await locks.hold(key, () => this.settle(key));
    }
  }

  async #bindAgain({ queue: { id }, bindings }: KeptQueue): Promise<void> {
    const { catalog, bind } = this.#topology;
    const destination = catalog.byId(id);
    if (destination?.kind !== 'queue') return;
    await new Pace(this.#ctx.clock).map(bindings, async ({ exchange, routing, routingKey, arguments: table }) => {
      const source = catalog.host(destination.identity.vhost)?.exchanges.get(exchange);
      if (source?.routing === routing) await bind({ source, destination, routingKey, arguments: loadTable(table) });
    });
  }
}
