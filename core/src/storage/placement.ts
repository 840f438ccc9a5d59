import { topicReplication } from '../cluster/topic-replication.ts';
import type { ClusterNode, StoragePlacement, StoredOnInstance, TopicReplication } from '../placement.ts';
import { instancesOf, maxBatchBytesOf } from '../settings/tiers.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import type { Topic } from '../topic.ts';
import type { StoredBytes } from '../topics/stored.ts';
import type { TopicTable } from '../topics/table.ts';

const SCAN_INTERVAL_MS = 1000;

interface PlacementParts {
  readonly table: TopicTable;
  readonly stored: StoredBytes;
  readonly format: () => number;
  readonly isIsolated: () => boolean;
}

/** Answers from this node's engine instances and its view of the cluster. */
export class NodePlacement implements StoragePlacement {
  readonly #environment: ShardEnvironment;
  readonly #parts: PlacementParts;
  #lastScan = { isMixed: false, validUntil: Number.NEGATIVE_INFINITY };

  constructor(environment: ShardEnvironment, parts: PlacementParts) {
    this.#environment = environment;
    this.#parts = parts;
  }

  nodes(): readonly ClusterNode[] {
    return this.#environment.cluster?.living() ?? [];
  }

  isIsolated(): boolean {
    return this.#parts.isIsolated();
  }

  hasFormat(format: number): boolean {
    return this.#parts.format() >= format;
  }

  hasMixedEngines(): boolean {
    const now = this.#environment.clock.monotonic();
    if (this.#lastScan.validUntil <= now) {
      const engines = new Set<string>();
      for (const { internal, settings } of this.#parts.table.all()) if (!internal) engines.add(settings.engine);
      this.#lastScan = { isMixed: engines.size > 1, validUntil: now + SCAN_INTERVAL_MS };
    }
    return this.#lastScan.isMixed;
  }

  outlivesNode({ settings }: Topic): boolean {
    const { engines, cluster } = this.#environment;
    const { placement, durability } = engines.get(settings.engine)?.capabilities ?? {};
    // the quorum of a single node is its own disk
    return placement === 'cluster' && (durability !== 'quorum' || cluster !== undefined);
  }

  replicationOf(topic: Pick<Topic, 'settings'>): TopicReplication {
    const { engines, cluster, nodeId } = this.#environment;
    const nodes = cluster?.registered() ?? [{ id: nodeId, isUp: true, isDraining: false }];
    return topicReplication(topic, engines.get(topic.settings.engine), nodes);
  }

  maxBatchBytes({ settings }: Topic): number {
    return maxBatchBytesOf(settings, this.#environment.engines);
  }

  isVolatile({ settings }: Topic): boolean {
    return this.#environment.engines.get(settings.engine)?.capabilities.durability === 'none';
  }

  isArchived({ settings }: Topic): boolean {
    return instancesOf(settings).some((name) => {
      const instance = this.#environment.engines.get(name);
      // this node may have failed to open the instance
      return instance === undefined || instance.engine.shelf !== undefined;
    });
  }

  isFull({ settings }: Topic): boolean {
    return this.#environment.engines.get(settings.engine)?.health.status === 'full';
  }

  stored(topics: readonly Topic[]): Promise<readonly StoredOnInstance[]> {
    return this.#parts.stored.ofTopics(topics);
  }

  storedOnOwnShards(): Promise<readonly StoredOnInstance[]> {
    return this.#parts.stored.ofOwnShards([...this.#parts.table.all()]);
  }
}
