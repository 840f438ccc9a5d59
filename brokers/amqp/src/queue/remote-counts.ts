/**
 * Fetches the counts of a queue that another node serves. This bypasses the relay, where the request would queue behind
 * published messages that are themselves waiting for these counts.
 */
import { VALUE_CODEC } from '@robustmq/broker-common/internal/state';
import { StorageError } from '@robustmq/core';
import { Service, TEXT_CODEC } from '@robustmq/core/internal/cluster';
import type { QueueCounts } from '../model/port.ts';
import type { QueueServices } from './backing.ts';
import type { ServedQueue } from './served.ts';

/** @returns a function that stops serving */
export function serveCounts(shared: QueueServices, served: (queue: string) => ServedQueue | undefined): () => void {
  return countsService(shared).serve((id) => {
    const queue = served(id);
    if (queue === undefined) throw new StorageError('NOT_OWNER', 'this node does not serve the queue');
    return queue.counts();
  });
}

export function countsAt(shared: QueueServices, node: number, queue: string): Promise<QueueCounts> {
  return countsService(shared).call(node, queue);
}

function countsService({ nodes }: QueueServices): Service<string, QueueCounts> {
  return new Service(nodes, 'amqp.queue-counts', { request: TEXT_CODEC, response: VALUE_CODEC });
}
