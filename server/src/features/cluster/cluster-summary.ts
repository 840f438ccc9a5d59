/** The status of a cluster, in a size that does not grow with the number of topics. */
import type { ClusterStatus } from '@robustmq/core/internal/cluster';

const MAX_TOPICS = 20;

export interface AffectedShards {
  /** All of them, including those of topics that are not listed. */
  readonly shards: number;
  /** The first topics that the caller may describe. */
  readonly topics: readonly { readonly topic: string; readonly shards: number; readonly node?: number }[];
}

export interface ClusterSummary extends Pick<ClusterStatus, 'controller' | 'nodes' | 'moving' | 'disposable'> {
  readonly waiting: AffectedShards;
  /** This and the following fields are absent while Meta is unavailable. */
  readonly onlyCopies?: AffectedShards;
  readonly underReplicated?: number;
  readonly offline?: AffectedShards;
  readonly lost?: AffectedShards;
}

export interface SummaryReader {
  mayDescribe(topic: string): boolean;
  /** Removes the other topics' names from a text. */
  visible(text: string): string;
}

type TopicShards = { readonly topic: string; readonly shards: readonly number[]; readonly node?: number };

export function clusterSummary(status: ClusterStatus, { mayDescribe, visible }: SummaryReader): ClusterSummary {
  const { controller, nodes, moving, disposable, waiting, onlyCopies, replicas } = status;
  const affected = (all: readonly TopicShards[]): AffectedShards => {
    const topics: AffectedShards['topics'][number][] = [];
    for (const { topic, shards, node } of all) {
      if (topics.length === MAX_TOPICS) break;
      if (mayDescribe(topic)) topics.push({ topic, shards: shards.length, ...(node !== undefined && { node }) });
    }
    return { shards: all.reduce((sum, { shards }) => sum + shards.length, 0), topics };
  };
  return {
    controller,
    nodes: nodes.map((node) =>
      node.drain ? { ...node, drain: { ...node.drain, risks: node.drain.risks.map(visible) } } : node,
    ),
    moving,
    waiting: affected(waiting),
    ...(disposable && { disposable }),
    ...(onlyCopies && { onlyCopies: affected(onlyCopies) }),
    ...(replicas && {
      underReplicated: replicas.underReplicated,
      offline: affected(replicas.offline),
      lost: affected(replicas.lost),
    }),
  };
}
