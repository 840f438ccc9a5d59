/**
 * A partition has no fixed replicas, because engines replicate each segment separately or leave replication to S3 or
 * HDFS. Tools still compare the replicas in Metadata with the factor they requested, and recreate the topic if they
 * differ. Metadata therefore reports nominal replicas: their number is meaningful, but the ids after the leader's are
 * not.
 *
 * The assignors of clients treat a partition as local in the rack of each replica (KIP-881), but only its owner serves
 * it. With `replicasInLeaderZone`, unused ids, which have no rack, therefore replace the brokers of other zones.
 */
import type { Topic, TopicOverrides } from '@robustmq/core';
import { nodeZones } from '../api/cluster-brokers.ts';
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
  /** The broker ids, and the unused ids that fill up a partition's replicas. */
  readonly ids: readonly number[];
  readonly #inSyncCount: number;
  readonly #brokers: readonly number[];
  readonly #down: readonly number[];
  /** Empty unless replicas are limited to the owner's zone. */
  readonly #zones: ReadonlyMap<number, string>;

  constructor(
    topic: Pick<Topic, 'settings' | 'annotations'>,
    { storage, node, settings }: Pick<Services, 'storage' | 'node' | 'settings'>,
  ) {
    const { brokers, copies, healthyCopies } = storage.placement.replicationOf(topic);
    const engineFactor = Number.isFinite(copies) ? copies : Math.min(MAX_FACTOR, brokers.length);
    this.factor = Number(topic.annotations?.[FACTOR_ANNOTATION] ?? Math.max(engineFactor, minInSyncReplicas(topic)));
    this.#inSyncCount = Math.max(1, healthyCopies);
    this.#brokers = brokers;
    const firstUnused = Math.max(node.id, ...brokers) + 1;
    this.#zones = settings.replicasInLeaderZone === true && this.factor > 1 ? nodeZones(storage) : new Map();
    const usable = Math.min(brokers.length, this.#zones.size > 0 ? 1 : this.factor);
    const unused = Array.from({ length: this.factor - usable }, (_, i) => firstUnused + i);
    this.ids = [...brokers, ...unused];
    const up = this.factor === 1 ? undefined : storage.placement.nodes();
    this.#down = brokers.filter((id) => id !== node.id && up?.some((one) => one.id === id) === false);
  }

  /**
   * Returns a partition's replica ids. The owner comes first, as Kafka's preferred leader does. A new owner changes at
   * most one of the ids, unless they are limited to its zone.
   * @param owner negative if the partition has no owner
   */
  of(partition: number, owner: number): number[] {
    const { factor } = this;
    if (factor === 1 && owner >= 0) return [owner];
    const others = this.#candidates(partition, owner).filter((id) => id !== owner);
    return (owner < 0 ? others : [owner, ...others]).slice(0, factor);
  }

  /** The ISR of a partition that has a leader. Brokers that are down drop out first, then unused ids. */
  inSync(replicas: readonly number[]): readonly number[] {
    if (replicas.length <= this.#inSyncCount) return replicas;
    const rank = (id: number): number => (this.#down.includes(id) ? 2 : this.#brokers.includes(id) ? 0 : 1);
    const followers = replicas.slice(1).sort((a, b) => rank(a) - rank(b));
    return [...replicas.slice(0, 1), ...followers].slice(0, this.#inSyncCount);
  }

  #candidates(partition: number, owner: number): number[] {
    if (this.#zones.size === 0 || owner < 0) return rotate(this.ids, partition);
    const inZone = this.#brokers.filter((id) => this.#zones.get(id) === this.#zones.get(owner));
    return [...rotate(inZone, partition), ...this.ids.slice(this.#brokers.length)];
  }
}

function rotate(ids: readonly number[], by: number): number[] {
  const start = by % Math.max(ids.length, 1);
  return [...ids.slice(start), ...ids.slice(0, start)];
}
