import { FirstKeys } from '@robustmq/broker-common/internal/runtime';
import type { ConnectedClient, SessionQuery } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { CLIENTS } from '../../admin/paths.ts';
import { parseLimit } from '../../admin/query.ts';

const MAX_SORTED_ID_LENGTH = 512;

interface ClientQuery extends SessionQuery {
  readonly user?: string | undefined;
  readonly protocol?: string | undefined;
}

const MAX_CLIENTS = 10_000;
const DISCONNECT = objectSchema(['clientId'], { clientId: { type: 'string', maxLength: 65_535 } });

export interface ClientsJson {
  /** There are more results than the requested limit. */
  readonly more: boolean;
  /** Pass it as `after` to get the next page. Only set in a sorted listing. */
  readonly next?: string;
  /** Nodes that did not respond, if any. */
  readonly silent?: readonly number[];
  /** In a cluster, `node` is the node that the client is connected to. */
  readonly clients: readonly (ConnectedClient & { readonly node?: number })[];
}

export interface DisconnectionJson {
  /** The number of connections that were closed. */
  readonly disconnected: number;
  /** Nodes that did not respond, if any. The client may still be connected to them. */
  readonly silent?: readonly number[];
}

type ListRequest = {
  Querystring: { limit?: string; user?: string; protocol?: string; search?: string; sorted?: string; after?: string };
};

/** Lists connected clients across all nodes of the cluster. */
export function clientRoutes(app: FastifyInstance, context: AdminContext): void {
  const { reports } = context;
  context.reports.serve(context, { clients: ownClients, disconnect: disconnectOwn });

  app.get<ListRequest>(
    CLIENTS,
    documented({
      summary: 'Clients connected to any node of the cluster',
      query: {
        limit: '1 to 10,000; 1,000 by default',
        user: "Only this user's clients",
        protocol: 'Only clients of this protocol: mqtt, kafka, amqp or rocketmq',
        search: 'Substring of the client id',
        sorted: 'If present, sorts by client id, and the response has `next` if there are more',
        after: '`next` from the previous page, or the client id to start at',
      },
      responses: { 200: 'the clients' },
    }),
    async (request): Promise<ClientsJson> => {
      allow(request, 'describe');
      const { limit = '1000', user, protocol, search = '', sorted } = request.query;
      const after = request.query.after ?? (sorted === undefined ? undefined : '');
      const maxResults = parseLimit(limit, MAX_CLIENTS);
      const { answers, ...silent } = await reports.all(ownClients, {
        most: maxResults + 1,
        user,
        protocol,
        search,
        after,
      });
      const all = answers.flatMap(({ answer, ...node }) => answer.map((client) => ({ ...client, ...node })));
      if (after !== undefined) all.sort((a, b) => (sortKeyOf(a) < sortKeyOf(b) ? -1 : 1));
      const [clients, more] = [all.slice(0, maxResults), all.length > maxResults];
      const last = more && after !== undefined ? clients.at(-1) : undefined;
      return { clients, more, ...(last && { next: sortKeyOf(last) }), ...silent };
    },
  );

  const disconnect = async (id: string): Promise<DisconnectionJson> => {
    const { answers, ...silent } = await reports.all(disconnectOwn, id);
    return { disconnected: answers.reduce((sum, { answer }) => sum + answer, 0), ...silent };
  };

  app.post<{ Body: { clientId: string } }>(
    `${CLIENTS}/disconnect`,
    documented({
      summary: 'Closes all connections of a client id that a URL cannot hold, such as `..`',
      authorize: (request) => allow(request, 'alter'),
      body: DISCONNECT,
      responses: { 200: 'the number of connections closed', 400: 'error' },
    }),
    (request) => disconnect(request.body.clientId),
  );

  app.delete<{ Params: { id: string } }>(
    `${CLIENTS}/:id`,
    documented({
      summary: 'Closes all connections of a client id',
      authorize: (request) => allow(request, 'alter'),
      responses: { 200: 'the number of connections closed' },
    }),
    (request) => disconnect(request.params.id),
  );
}

/** With `after`, the first connections in the order of {@link sortKeyOf}. Otherwise any, which is quicker. */
async function ownClients(
  context: AdminContext,
  { most, user, protocol, search, after }: ClientQuery,
): Promise<ConnectedClient[]> {
  const found: ConnectedClient[] = [];
  const sorted = new FirstKeys<ConnectedClient>(most, after);
  const pace = new Pace(context.clock);
  for (const broker of context.brokers.flatMap(({ clients = [] }) => clients))
    for (const client of broker.list()) {
      if (found.length === most) return found;
      const turn = pace.step();
      if (turn !== undefined) await turn;
      if ((user ?? client.user) !== client.user || (protocol ?? client.protocol) !== client.protocol) continue;
      if (!client.clientId.includes(search)) continue;
      if (after === undefined) found.push(client);
      else sorted.set(sortKeyOf(client), client);
    }
  return after === undefined ? found : sorted.page().map(([, client]) => client);
}

function disconnectOwn(context: AdminContext, clientId: string): number {
  return context.brokers
    .flatMap(({ clients = [] }) => clients)
    .reduce((sum, broker) => sum + broker.disconnect(clientId), 0);
}

/** Orders connections by client id. It is part of a URL, so a long id is cut. */
function sortKeyOf({ clientId, peer }: ConnectedClient): string {
  return `${clientId.slice(0, MAX_SORTED_ID_LENGTH)}\0${peer}`;
}
