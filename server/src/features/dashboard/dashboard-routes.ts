import { once } from 'node:events';
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { Lazy } from '@robustmq/broker-common/internal/state';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { allow } from '../../admin/allow.ts';
import { notFound } from '../../admin/errors.ts';
import { documented } from '../../admin/openapi.ts';
import type { DashboardFiles } from './dashboard-files.ts';

/** Serves the dashboard's static files, which are loaded on the first request. They contain no data about the node. */
export function dashboardRoutes(app: FastifyInstance): void {
  const files = new Lazy(readFiles);
  const send = async (name: string, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> => {
    const file = (await files.get()).get(name);
    if (file === undefined) return notFound(request, reply);
    reply.headers(file.headers);
    return request.headers['if-none-match'] === file.headers.etag ? reply.code(304).send() : reply.send(file.text);
  };

  // the browser prompts for a password here, and sends it with all later requests
  app.get('/', documented({ summary: 'The dashboard', responses: { 200: 'a page' } }), async (request, reply) => {
    allow(request, 'describe');
    return await send('index.html', request, reply);
  });

  app.get<{ Params: { file: string } }>(
    '/dashboard/:file',
    documented({
      summary: 'A script or stylesheet of the dashboard',
      responses: { 200: 'the file', 404: 'error' },
      config: { isPublic: true },
    }),
    (request, reply) => send(request.params.file, request, reply),
  );
}

async function readFiles(): Promise<DashboardFiles> {
  const program = new URL(`./dashboard-files${extname(import.meta.filename)}`, import.meta.url);
  const [files] = await once(new Worker(program, { execArgv: ['--disable-warning=ExperimentalWarning'] }), 'message');
  return files;
}
