/**
 * Fetches the counts of a queue that another node serves. A relay would put the request behind messages that are
 * waiting for its result.
 */
import { decodeValue, encodeValue } from '@robustmq/broker-common';
import { StorageError } from '@robustmq/core';
import type { QueueCounts } from '../model/port.ts';
import type { QueueServices } from './backing.ts';
import type { ServedQueue } from './served.ts';

const SERVICE = 'amqp.queue-counts';

/** @returns a function that stops serving */
export function serveCounts({ nodes }: QueueServices, served: (queue: string) => ServedQueue | undefined): () => void {
  const unserve = nodes?.serve(SERVICE, async (request) => {
    const queue = served(Buffer.from(request).toString());
    if (queue === undefined) throw new StorageError('NOT_OWNER', 'this node does not serve the queue');
    return encodeValue(await queue.counts());
  });
  return () => unserve?.();
}

/** @throws NOT_SUPPORTED if the node runs an earlier release */
export async function countsAt({ nodes }: QueueServices, node: number, queue: string): Promise<QueueCounts> {
  if (nodes === undefined) throw new StorageError('NODE_DOWN', `node ${node} cannot be reached`);
  return decodeValue(await nodes.call(node, SERVICE, Buffer.from(queue))) as QueueCounts; // encoded by serveCounts
}
