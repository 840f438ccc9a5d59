import { RobustError } from '@robustmq/core';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { documented } from '../../admin/openapi.ts';
import { ROLLBACK } from '../../admin/paths.ts';
import { Rollback } from './rollback.ts';

type ByRelease = { Params: { release: string } };

export function rollbackRoutes(app: FastifyInstance, context: AdminContext): void {
  const rollback = (): Rollback => {
    if (context.readiness.phase === 'starting')
      throw new RobustError('NODE_STARTING', 'the node is starting', { retryable: true });
    return context.services.get(Rollback);
  };

  app.get<ByRelease>(
    `${ROLLBACK}/:release`,
    documented({ summary: 'The features that block a rollback to a release', responses: { 200: 'the blockers' } }),
    async (request) => {
      // the answer names users, rules and topics
      allow(request, 'alter');
      return await rollback().check(request.params.release);
    },
  );

  app.post<ByRelease>(
    `${ROLLBACK}/:release/clear`,
    documented({
      summary: 'Clears the recorded features that a release lacks and that nothing uses',
      authorize: (request) => allow(request, 'alter'),
      responses: { 200: 'the remaining blockers' },
    }),
    async (request) => rollback().clear(request.params.release),
  );
}
