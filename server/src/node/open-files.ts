import { processDescriptors } from '@robustmq/core/internal/runtime';
import type { NodeParts } from './node-parts.ts';

/** Reports how many connections the process's limit on open files allows, and warns when clients are near it. */
export function reportOpenFiles({ metrics, readiness }: NodeParts): void {
  const budget = processDescriptors();
  metrics.gauge(
    'robust_connections',
    'Open TCP connections of all protocols and the Admin API',
    () => budget.connections,
  );
  metrics.gauge(
    'robust_connections_limit',
    "Connections that fit into the process's limit on open files; further ones are closed immediately",
    () => budget.maxConnections,
  );
  readiness.warningSources.push(() => {
    const { connections, maxConnections, limit } = budget;
    if (connections < 0.9 * maxConnections) return [];
    const detail = `${connections} connections are open, and the limit of ${limit} open files allows ${maxConnections}`;
    return [{ code: 'OPEN_FILES_LOW', where: 'process', detail }];
  });
}
