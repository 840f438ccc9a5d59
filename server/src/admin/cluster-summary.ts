/** The status of a cluster, in a size that does not grow with the number of topics. */
import type { ClusterStatus, NodeInCluster } from '@robustmq/core';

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
  /** The risks of a drain name topics, so only those who may drain get their text. */
  readonly mayDrain: boolean;
}

type TopicShards = { readonly topic: string; readonly shards: readonly number[]; readonly node?: number };

export function clusterSummary(status: ClusterStatus, { mayDescribe, mayDrain }: SummaryReader): ClusterSummary {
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
    nodes: mayDrain ? nodes : nodes.map(withoutRiskDetails),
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

function withoutRiskDetails(node: NodeInCluster): NodeInCluster {
  if (node.drain === undefined || node.drain.risks.length === 0) return node;
  return { ...node, drain: { ...node.drain, risks: ['Meta or a topic would lose its quorum'] } };
}
