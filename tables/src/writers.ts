import { followTopics } from '@robustmq/broker-common/internal/topics';
import type { StorageAdapter, TopicEvent } from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';
import { Loop, Pace, type Problem } from '@robustmq/core/internal/runtime';
import { tableSettingsOf } from '@robustmq/core/internal/settings';
import type { TableContext } from './context.ts';
import { keyOf, type TableHead } from './table-row.ts';
import { type TableSource, TableWriter } from './table-writer.ts';
import type { TableProgress } from './tables.ts';

export type TableKey = Pick<TableHead, 'topicId' | 'store'>;

const POLL_INTERVAL_MS = 500;
const WARN_BEHIND_MS = 60_000;
const WARN_MISLEADING_MS = 2000;
const MAX_WARNINGS = 20;

/** Runs the writers of the tables that this node is responsible for. */
export class Writers {
  readonly #context: TableContext;
  readonly #nodeId: number;
  /** The tables that topics ask for, by topic id. Some may have no row yet. */
  readonly #wanted = new Map<string, TableKey>();
  readonly #writers = new Map<string, TableKey & { readonly writer: TableWriter }>();
  readonly #loop: Loop;
  readonly #following: Promise<void>;

  constructor(context: TableContext, nodeId: number) {
    const { clock, logger, signal } = context;
    this.#context = context;
    this.#nodeId = nodeId;
    this.#following = followTopics(context, { signal, retryMs: 1000 }, (event) => this.#topicChanged(event));
    this.#loop = new Loop({ name: 'tables', intervalMs: POLL_INTERVAL_MS, clock, logger, round: () => this.#poll() });
    this.#loop.start();
  }

  progress(): TableProgress[] {
    const { storage, rows } = this.#context;
    return [...this.#writers].flatMap(([key, table]) => {
      const source = sourceOf(storage, table);
      if (source === undefined) return [];
      const { store, writer } = table;
      const totals = rows.head(key)?.totals ?? { rows: 0, files: 0, bytes: 0 };
      return { topic: source.topic.name, store, ...totals, lag: writer.lag, behindMs: this.#behindMs(writer, source) };
    });
  }

  warnings(): Problem[] {
    const warnings: Problem[] = [];
    for (const table of this.#writers.values()) {
      if (warnings.length === MAX_WARNINGS) break;
      const source = sourceOf(this.#context.storage, table);
      if (source === undefined) {
        warnings.push(...this.#keptWarnings(table, table.writer));
        continue;
      }
      const { problem } = table.writer;
      const [where, behindMs] = [source.topic.name, this.#behindMs(table.writer, source)];
      if (behindMs >= WARN_BEHIND_MS) {
        const cause = problem ?? 'See its lag with `robust-server table describe`';
        const detail = `its table is ${Math.round(behindMs / 60_000)} min behind, and retention waits for it. ${cause}`;
        warnings.push({ code: 'TABLE_BEHIND', where, detail });
      } else if (problem !== undefined)
        warnings.push({ code: 'TABLE_FAILING', where, detail: `its table cannot be updated: ${problem}` });
    }
    return warnings;
  }

  /** Only the writers of this node's own tables are polled and kept. */
  writerOf({ topicId, store }: TableKey): TableWriter {
    const key = keyOf({ topicId, store });
    const table = this.#writers.get(key) ?? { topicId, store, writer: new TableWriter(this.#context, key, store) };
    this.#writers.set(key, table);
    return table.writer;
  }

  /** Call after the context's signal has been aborted. */
  async stopped(): Promise<void> {
    await this.#loop.stop();
    await Promise.all([this.#following, ...[...this.#writers.values()].map(({ writer }) => writer.settled())]);
  }

  #keptWarnings(table: TableKey, { misleadingSince = Infinity, problem }: TableWriter): Problem[] {
    const head = this.#context.rows.head(keyOf(table));
    if (head === undefined || this.#context.clock.monotonic() - misleadingSince < WARN_MISLEADING_MS) return [];
    const cause = problem ?? 'the store has not accepted the change';
    const detail = `queries of ${head.location} may still return the rows of a deleted topic with this name: ${cause}`;
    return [{ code: 'TABLE_FAILING', where: head.topic, detail }];
  }

  #behindMs({ completeAt }: TableWriter, { settings }: TableSource): number {
    return Math.max(0, this.#context.clock.monotonic() - completeAt - settings.every);
  }

  #topicChanged({ type, topic }: TopicEvent): void {
    const store = type === 'deleted' ? undefined : tableSettingsOf(topic.settings)?.to;
    if (store === undefined) this.#wanted.delete(topic.id);
    else this.#wanted.set(topic.id, { topicId: topic.id, store });
  }

  async #poll(): Promise<void> {
    const { storage, rows, clock } = this.#context;
    const isWriter = this.#writerRule();
    const own = new Set<string>();
    await new Pace(clock, 1).map([...this.#wanted.values(), ...rows.heads()], ({ topicId, store }) => {
      const key = keyOf({ topicId, store });
      if (own.has(key) || !isWriter(topicId)) return;
      own.add(key);
      this.writerOf({ topicId, store }).poll(sourceOf(storage, { topicId, store }));
    });
    for (const [key, { writer }] of this.#writers) if (!own.has(key) && !writer.isBusy) this.#writers.delete(key);
  }

  /**
   * The owner of a topic's first shard writes its table. If that node is down or the topic is deleted, the first broker
   * does. Nodes may disagree for a moment, which only wastes work.
   */
  #writerRule(): (topicId: string) => boolean {
    const { storage } = this.#context;
    const brokers = storage.placement
      .nodes()
      .filter((node) => hasRole(node, 'broker'))
      .map(({ id }) => id);
    if (brokers.length === 0) return () => true;
    const first = Math.min(...brokers);
    return (topicId) => {
      const topic = storage.topicById(topicId);
      const owner = topic === undefined ? first : storage.ownerOf(topic, 0).node;
      return (brokers.includes(owner) ? owner : first) === this.#nodeId;
    };
  }
}

/** Undefined if the table is only kept: its topic was deleted, or writes to another store or to none. */
export function sourceOf(storage: StorageAdapter, { topicId, store }: TableKey): TableSource | undefined {
  const topic = storage.topicById(topicId);
  const settings = topic && tableSettingsOf(topic.settings);
  return topic !== undefined && settings?.to === store ? { topic, settings } : undefined;
}
