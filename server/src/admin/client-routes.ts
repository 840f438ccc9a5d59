import type { ConnectedClient } from '@robustmq/core';
import type { FastifyInstance } from 'fastify';
import { allow } from './allow.ts';
import type { AdminContext } from './context.ts';
import { documented } from './openapi.ts';
import { CLIENTS } from './paths.ts';
import { parseLimit } from './query.ts';

const MAX_CLIENTS = 10_000;

export interface ClientsJson {
  /** There are more results than the requested limit. */
  readonly more: boolean;
  /** Nodes that did not respond, if any. */
  readonly silent?: readonly number[];
  /** In a cluster, `node` is the node that the client is connected to. */
  readonly clients: readonly (ConnectedClient & { readonly node?: number })[];
}

type ListRequest = { Querystring: { limit?: string; user?: string; search?: string } };

/** Lists connected clients across all nodes of the cluster. */
export function clientRoutes(app: FastifyInstance, { reports }: AdminContext): void {
  app.get<ListRequest>(
    CLIENTS,
    documented({
      summary: 'Clients connected to any node of the cluster',
      query: ['limit', 'user', 'search'],
      responses: { 200: 'the clients' },
    }),
    async (request): Promise<ClientsJson> => {
      allow(request, 'describe');
      const { limit = '1000', user, search = '' } = request.query;
      const maxResults = parseLimit(limit, MAX_CLIENTS);
      const { answers, ...silent } = await reports.all('clients', { most: maxResults + 1, user, search });
      const all = answers.flatMap(({ answer, ...node }) => answer.map((client) => ({ ...client, ...node })));
      return { clients: all.slice(0, maxResults), more: all.length > maxResults, ...silent };
    },
  );

  app.delete<{ Params: { id: string } }>(
    `${CLIENTS}/:id`,
    documented({
      summary: 'Closes all connections of a client id',
      responses: { 200: 'the number of connections closed' },
    }),
    async (request): Promise<{ disconnected: number }> => {
      allow(request, 'alter');
      const { answers } = await reports.all('disconnect', request.params.id);
      return { disconnected: answers.reduce((sum, { answer }) => sum + answer, 0) };
    },
  );
}
