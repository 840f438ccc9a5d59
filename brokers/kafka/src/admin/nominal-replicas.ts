/**
 * A partition has no fixed replicas, because engines replicate each segment separately or leave replication to S3 or
 * HDFS. Tools still compare the replicas in Metadata with the factor they requested, and recreate the topic if they
 * differ. Metadata therefore reports nominal replicas: their number is meaningful, but the ids after the leader's are
 * not.
 */
import type { Topic, TopicOverrides } from '@robustmq/core';
import type { Services } from '../services.ts';
import { minInSyncReplicas } from './topic-configs.ts';

export const MAX_FACTOR = 3;
const FACTOR_ANNOTATION = 'kafka.replication.factor';

export function withFactor(overrides: TopicOverrides, factor: number): TopicOverrides {
  return { ...overrides, annotations: { ...overrides.annotations, [FACTOR_ANNOTATION]: String(factor) } };
}

export class NominalReplicas {
  /** The requested factor, or the engine's if none was requested. */
  readonly factor: number;
  /** The broker ids, padded with unused ids if there are fewer brokers than `factor`. */
  readonly ids: readonly number[];
  readonly #inSyncCount: number;
  readonly #brokers: readonly number[];
  readonly #down: readonly number[];

  constructor(topic: Pick<Topic, 'settings' | 'annotations'>, { storage, node }: Pick<Services, 'storage' | 'node'>) {
    const { brokers = [node.id], copies = 1, healthyCopies = 1 } = storage.replicationOf?.(topic) ?? {};
    const engineFactor = Number.isFinite(copies) ? copies : Math.min(MAX_FACTOR, brokers.length);
    this.factor = Number(topic.annotations?.[FACTOR_ANNOTATION] ?? Math.max(engineFactor, minInSyncReplicas(topic)));
    this.#inSyncCount = Math.max(1, healthyCopies);
    this.#brokers = brokers;
    const firstUnused = Math.max(node.id, ...brokers) + 1;
    const unused = Array.from({ length: Math.max(0, this.factor - brokers.length) }, (_, i) => firstUnused + i);
    this.ids = [...brokers, ...unused];
    const up = this.factor === 1 ? undefined : storage.nodes?.();
    this.#down = brokers.filter((id) => id !== node.id && up?.some((one) => one.id === id) === false);
  }

  /**
   * Returns a partition's replica ids. The owner comes first, as Kafka's preferred leader does. A new owner changes at
   * most one of the ids.
   * @param owner negative if the partition has no owner
   */
  of(partition: number, owner: number): number[] {
    const { ids, factor } = this;
    if (factor === 1 && owner >= 0) return [owner];
    const start = partition % ids.length;
    const others = [...ids.slice(start), ...ids.slice(0, start)].filter((id) => id !== owner);
    return (owner < 0 ? others : [owner, ...others]).slice(0, factor);
  }

  /** The ISR of a partition that has a leader. Brokers that are down drop out first, then unused ids. */
  inSync(replicas: readonly number[]): readonly number[] {
    if (replicas.length <= this.#inSyncCount) return replicas;
    const rank = (id: number): number => (this.#down.includes(id) ? 2 : this.#brokers.includes(id) ? 0 : 1);
    const followers = replicas.slice(1).sort((a, b) => rank(a) - rank(b));
    return [...replicas.slice(0, 1), ...followers].slice(0, this.#inSyncCount);
  }
}
