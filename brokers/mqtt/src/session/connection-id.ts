/**
 * Connection ids in a cluster: `2-1b4e28ba2fa1.17` is the 17th connection of gateway `2-1b4e28ba2fa1`, which is one
 * broker process on node 2.
 */
import type { Random } from '@robustmq/core';

export function newGatewayId(node: number, random: Random): string {
  return `${node}-${random.uuid().slice(-12)}`;
}

export function formatConnectionId(gateway: string, count: number): string {
  return `${gateway}.${count}`;
}

export function gatewayOf(connection: string): string {
  return connection.slice(0, connection.indexOf('.'));
}

export function nodeOf(gatewayOrConnection: string): number {
  return Number.parseInt(gatewayOrConnection, 10);
}
