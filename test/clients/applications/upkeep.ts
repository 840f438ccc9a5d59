import { readFileSync } from 'node:fs';
import type { ShardJson, TopicJson } from '../../../server/src/features/topics/topic-routes.ts';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';

const COUNTERS = {
  'segments sealed': /^robust_segment_rolls_total\b/,
  'segments deleted': /^robust_segments_deleted_total\b/,
  'bytes rewritten': /^robust_rewritten_bytes_total\b/,
  'batches sent again and stored once': /^robust_append_duplicates_total\b/,
  'idle connections closed': /^robust_kafka_disconnects_total\b.*idle/,
};

/** Reports the nodes' background work and memory use, to show that a run has exercised them. */
export class Upkeep {
  readonly #nodes: ClusterNodes;
  readonly #counts: Record<string, number> = {};
  readonly #residentMB: Record<string, object> = {};

  constructor(nodes: ClusterNodes) {
    this.#nodes = nodes;
  }

  /**
   * Sets a small segment size on each internal topic. No node setting applies to internal topics, and at their default
   * size a run would not fill one segment.
   */
  async shrinkInternalSegments(bytes: number): Promise<void> {
    const settings = { segment: { bytes } };
    for (const name of await this.#internalTopics())
      await this.#nodes.admin(1, 'PATCH', `topics/${name}`, { settings });
  }

  /** Collects a node's counters. Call it before the process exits, which resets them. */
  async collectCounters(id: number): Promise<void> {
    const lines = (await this.#nodes.admin(id, 'GET', '/metrics')).split('\n');
    for (const [name, pattern] of Object.entries(COUNTERS)) {
      const values = lines.filter((line) => pattern.test(line)).map((line) => Number(line.split(' ').at(-1)));
      this.#counts[name] = (this.#counts[name] ?? 0) + sum(values);
    }
  }

  recordMemory(when: string): void {
    const residentMB = (id: number): number => {
      const status = readFileSync(`/proc/${this.#nodes.node(id).pid}/status`, 'utf8');
      return Math.round((Number(/VmRSS:\s*(\d+)/.exec(status)?.[1]) * 1024) / 1e6);
    };
    this.#residentMB[when] = Object.fromEntries(this.#nodes.ids.map((id) => [`MB of node ${id}`, residentMB(id)]));
  }

  async print(): Promise<void> {
    console.table(this.#residentMB);
    for (const id of this.#nodes.ids) await this.collectCounters(id);
    console.table(this.#counts);
    const sizes: Record<string, object> = {};
    for (const name of await this.#internalTopics()) {
      const { shards }: { shards: ShardJson[] } = JSON.parse(await this.#nodes.admin(1, 'GET', `topics/${name}`));
      const live = shards.flatMap(({ segments }) => segments).filter(({ state }) => state !== 'DELETING');
      sizes[name] = {
        'records written': sum(shards.map(({ offsets }) => offsets?.committed ?? 0)),
        'bytes left': sum(live.map(({ bytes }) => bytes)),
      };
    }
    console.table(sizes);
  }

  async #internalTopics(): Promise<string[]> {
    const { topics }: { topics: TopicJson[] } = JSON.parse(await this.#nodes.admin(1, 'GET', 'topics?internal'));
    return topics.filter(({ internal }) => internal).map(({ name }) => name);
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((all, one) => all + one, 0);
}
