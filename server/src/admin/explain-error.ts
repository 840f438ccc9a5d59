/** Rewords errors whose real cause is the state of the node or the cluster, which the code that threw cannot see. */

import { RobustError, type Storage } from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';
import type { FastifyRequest } from 'fastify';
import type { Readiness } from '../node/readiness.ts';
import { mayDo } from './allow.ts';
import { visibleReport } from './hidden-topics.ts';

/** Routes that the owner of a shard serves, and the codes with which they fail if it has none. */
const SERVED_BY_BROKERS = /^\/api\/v1\/(topics|groups|queues|later|dead-letters)\b/;
const NO_OWNER = ['NODE_DOWN', 'NOT_OWNER', 'NOT_COORDINATOR'];

/** The error keeps its code. */
export function explainError(error: unknown, request: FastifyRequest, readiness: Readiness): unknown {
  if (!(error instanceof RobustError)) return error;
  const { code } = error as RobustError;
  // the reasons name addresses, so they need the same permission as in /readyz
  if (code === 'NODE_STARTING' && readiness.phase === 'starting' && mayDo(request, 'describe', { type: 'cluster' })) {
    const reasons = visibleReport(request, readiness.storage, readiness.get().problems).map(({ detail }) => detail);
    return new RobustError(code, reasons.join('; '), { hint: 'Try again when it has started', cause: error });
  }
  const { storage } = readiness;
  if (NO_OWNER.includes(code) && SERVED_BY_BROKERS.test(request.url) && storage !== undefined && lacksBrokers(storage))
    return noBrokerError(code);
  return error;
}

/** An isolated node cannot know which nodes are up. */
export function lacksBrokers(storage: Storage): boolean {
  if (storage.cluster === undefined || storage.placement.isIsolated()) return false;
  return !storage.placement.nodes().some((node) => hasRole(node, 'broker'));
}

export function noBrokerError(code: RobustError['code'] = 'NODE_DOWN'): RobustError {
  return new RobustError(code, 'no broker is running', { hint: 'Start a node with the role broker', retryable: true });
}
