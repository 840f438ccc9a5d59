import type { Problem } from '@robustmq/core/internal/runtime';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { measureMemory } from '../memory/memory-account.ts';
import { type NodeStatus, problemText } from '../node/readiness.ts';
import { allow, mayDo } from './allow.ts';
import type { AdminContext } from './context.ts';
import { visibleReport } from './hidden-topics.ts';
import { documented } from './openapi.ts';

/**
 * `/livez`, `/readyz`, `/readyz/node`, `/status.json`, `/metrics`. The first three need no password, because load
 * balancers and supervisors call them.
 */
export function healthRoutes(app: FastifyInstance, { status, metrics, readiness }: AdminContext): void {
  const statusFor = (request: FastifyRequest): NodeStatus => visibleReport(request, readiness.storage, status());

  app.get(
    '/livez',
    documented({
      summary: 'Liveness: fails only if the node needs a restart',
      responses: { 200: 'ok', 503: 'the parts that have failed' },
      config: { isPublic: true },
    }),
    async (_request, reply) => {
      const failures = new Set(readiness.failures().map(({ code, where }) => `${code} ${where}`));
      const lines = failures.size === 0 ? ['ok'] : ['needs a restart', ...failures];
      reply.code(failures.size === 0 ? 200 : 503);
      return reply.type('text/plain').send(`${lines.join('\n')}\n`);
    },
  );

  app.get<{ Querystring: { verbose?: string } }>(
    '/readyz',
    documented({
      summary: 'Readiness: whether the node can serve clients; ?verbose returns JSON',
      query: ['verbose'],
      responses: { 200: 'yes', 503: 'no, with the reasons' },
      config: { isLoginOptional: true },
    }),
    async (request, reply) => {
      const shown = mayDo(request, 'describe', { type: 'cluster' }) ? statusFor(request) : withoutDetails(status());
      const { ready, phase, problems, warnings, listeners, engines, loops } = shown;
      reply.code(ready ? 200 : 503);
      if (request.query.verbose !== undefined) return { ready, phase, problems, warnings, listeners, engines, loops };
      const lines = [
        ready ? 'ok' : 'not ready',
        ...problems.map(problemText),
        ...warnings.map((warning) => `warning: ${problemText(warning)}`),
      ];
      return reply.type('text/plain').send(`${lines.join('\n')}\n`);
    },
  );

  app.get(
    '/readyz/node',
    documented({
      summary: 'Readiness of this process alone: it has started, takes part in its cluster and is not stopping',
      responses: { 200: 'yes', 503: 'no, with the codes of the reasons' },
      config: { isPublic: true },
    }),
    async (_request, reply) => {
      const codes = readiness.nodeProblems().map(({ code }) => code);
      const lines = codes.length === 0 ? ['ok'] : ['not ready', ...codes];
      reply.code(codes.length === 0 ? 200 : 503);
      return reply.type('text/plain').send(`${lines.join('\n')}\n`);
    },
  );

  app.get(
    '/status.json',
    documented({ summary: 'Listeners, engines, loops, memory, backup, problems', responses: { 200: 'the status' } }),
    async (request) => {
      allow(request, 'describe');
      const [memory, backup] = await Promise.all([measureMemory(metrics), readiness.backup?.()]);
      return { ...statusFor(request), memory, backup };
    },
  );

  app.get(
    '/metrics',
    documented({ summary: 'Metrics in Prometheus format', responses: { 200: 'the metrics' } }),
    async (request, reply) => {
      allow(request, 'describe');
      const text = await metrics.text((resource) => mayDo(request, 'describe', resource));
      return reply.type(metrics.contentType).send(text);
    },
  );
}

/** Problems and warnings name topics, engines and addresses: only their codes are public. */
function withoutDetails(status: NodeStatus): NodeStatus {
  const codesOf = (problems: readonly Problem[]): Problem[] =>
    [...new Set(problems.map(({ code }) => code))].map((code) => ({
      code,
      where: 'node',
      detail: 'log in for details, or see the log',
    }));
  return {
    ...status,
    problems: codesOf(status.problems),
    warnings: codesOf(status.warnings),
    listeners: [],
    engines: [],
    loops: [],
  };
}
