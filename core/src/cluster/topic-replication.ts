import { countMachines, hasRole, type RegisteredNode } from '../broker/roles.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { TopicReplication } from '../placement.ts';
import type { Topic } from '../topic.ts';
import { isHealthy } from './quorums.ts';

/**
 * Computes a topic's replication from the state of the nodes and the engine. It reads no segment rows, so it is cheap
 * enough for every request.
 */
export function topicReplication(
  { settings }: Pick<Topic, 'settings'>,
  instance: EngineInstance | undefined,
  nodes: readonly RegisteredNode[],
): TopicReplication {
  const brokers = nodes.flatMap((node) => (hasRole(node, 'broker') ? node.id : [])).sort((a, b) => a - b);
  if (instance?.capabilities.placement !== 'cluster') return { brokers, copies: 1, healthyCopies: 1 };
  const { replication } = instance.engine;
  if (replication === undefined) {
    const copies = Number.POSITIVE_INFINITY;
    return { brokers, copies, healthyCopies: instance.health.status === 'failed' ? 0 : copies };
  }
  const journals = nodes.filter((node) => hasRole(node, 'journal'));
  const copies = Math.min(countMachines(journals), replication.replicas?.(settings.engineSettings) ?? journals.length);
  return { brokers, copies, healthyCopies: Math.min(copies, countMachines(journals.filter(isHealthy))) };
}
