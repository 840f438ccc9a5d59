import { createHash } from 'node:crypto';

/**
 * The queue of a durable subscription, which a container id and a link name identify. Clients cannot declare a name
 * with this prefix, and it needs the same permissions as the queue of a temporary subscription.
 */
export function subscriptionQueueOf(containerId: string, linkName: string): string {
  const parts = [containerId, linkName];
  const readable = parts.map((part) => part.replace(/[^\w-]/g, '_').slice(0, 48)).join('.');
  return `amq.gen-${readable}.${createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 24)}`;
}

export function isSubscriptionQueue(name: string): boolean {
  return /^amq\.gen-[\w-]*\.[\w-]*\.[0-9a-f]{24}$/.test(name);
}
