/** Keeps deleted topics for an undo, and gives them up when they are too old or their space is needed. */

import { readTopicSegments } from '../chain/read-chains.ts';
import type { Lanes } from '../runtime/async/lanes.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { giveUpDeleted, instancesOf, keepForBackups, type StoredTopic } from './deletion.ts';
import { isolateInChains } from './isolated-copy.ts';
import { SUPPORTED_SHARDS } from './shard-limit.ts';
import { deletingKey, type TopicRow, type TopicTable, topicKey } from './table.ts';

export class KeptDeletions {
  readonly #environment: ShardEnvironment;
  readonly #table: TopicTable;
  readonly #lanes: Lanes<string>;
  readonly #gaveUp: (topicId: string) => void;
  /** By topic id: the time of the deletion for which its segments have got references. */
  readonly #referenced = new Map<string, number>();

  constructor(environment: ShardEnvironment, table: TopicTable, lanes: Lanes<string>, gaveUp: (id: string) => void) {
    this.#environment = environment;
    this.#table = table;
    this.#lanes = lanes;
    this.#gaveUp = gaveUp;
  }

  /** For those that still have their names. They may have as many shards as the others; beyond that, the oldest go. */
  async sweep(): Promise<void> {
    const deletedAt = ({ undo }: TopicRow): number => undo?.deletedAt ?? 0;
    const kept = [...this.#table.stored.rows()].filter(deletedAt).sort((a, b) => deletedAt(b) - deletedAt(a));
    for (const id of this.#referenced.keys()) if (this.#table.byId(id) !== undefined) this.#referenced.delete(id);
    let room = this.#environment.tuning.maxShards ?? SUPPORTED_SHARDS;
    for (const { id, name, shards } of kept) {
      const known = this.#table.stored.byId(id);
      room -= shards;
      if (known?.row.undo?.deletedAt !== undefined)
        await this.keepOrGiveUp({ ...known, key: topicKey(name) }, room >= 0);
    }
  }

  async keepOrGiveUp(stored: StoredTopic, hasRoom = true): Promise<void> {
    const environment = this.#environment;
    const { keepTime, engines, shortage, logger } = environment;
    const { id, name, undo: { deletedAt = 0 } = {} } = stored.row;
    const short = [...engines.keys()].filter((instance) => shortage.affectsOnAnyNode(instance));
    const full = short.length > 0 && [...(await instancesOf(environment, id))].find((one) => short.includes(one));
    if ((await keepTime.stillKeeps(deletedAt)) && hasRoom && !full) return await this.#keep(stored, deletedAt);
    if (!(await giveUpDeleted(environment, stored))) return;
    this.#referenced.delete(id);
    this.#gaveUp(id);
    const why = full ? `space is short on ${full}` : 'deleted topics have too many shards';
    if (full || !hasRoom) logger.warn({ topic: name }, `${why}, so the deletion of a topic can no longer be undone`);
  }

  async #keep({ row: topic, key, revision }: StoredTopic, deletedAt: number): Promise<void> {
    const [environment, { id }] = [this.#environment, topic];
    if (this.#referenced.get(id) !== deletedAt) await keepForBackups(environment, topic);
    this.#referenced.set(id, deletedAt);
    for (const instance of key === deletingKey(id) ? environment.neighbors.keys() : [])
      this.#lanes.add(instance, `${instance} ${id}`, async () => {
        const rows = [...(await readTopicSegments(environment.meta, id))].filter(([row]) => row.instance === instance);
        await isolateInChains(environment, id, new Map(rows), { key, revision });
      });
  }
}
