import {
  type ConnectedClients,
  RobustError,
  type SessionDetails,
  type SessionInfo,
  type SessionQuery,
} from '@robustmq/core';
import { errorMessage, Pace } from '@robustmq/core/internal/runtime';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { notReady } from '../../admin/errors.ts';
import { type NodeResponses, withAbsentCoordinators } from '../../admin/node-reports.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { MAX_DELETED_SESSIONS, SESSIONS } from '../../admin/paths.ts';
import { parseLimit } from '../../admin/query.ts';

/** Concurrent deletions of sessions. Their steps run in one event loop iteration. */
const SESSIONS_AT_ONCE = 20;

interface SessionDeletion {
  readonly deleted: string[];
  readonly failed: FailedDeletion[];
}

interface FailedDeletion {
  readonly clientId: string;
  readonly message: string;
}

const MAX_SESSIONS = 1000;

export interface SessionsJson {
  readonly sessions: readonly SessionInfo[];
  /** There are more results than the requested limit. */
  readonly more: boolean;
  /** Pass it as `after` to get the next page. */
  readonly next?: string;
  /** Nodes that did not respond, if any. */
  readonly silent?: readonly number[];
}

export interface SessionDeletionJson {
  /** The client ids that had a session. */
  readonly deleted: readonly string[];
  /** The sessions that could not be deleted, if any. */
  readonly failed?: readonly FailedDeletion[];
  /** Nodes that did not respond, if any. The sessions that they hold may still exist. */
  readonly silent?: readonly number[];
}

const DELETION = objectSchema(['clientIds'], {
  clientIds: { type: 'array', minItems: 1, maxItems: MAX_DELETED_SESSIONS, items: { type: 'string' } },
});

/** Persistent MQTT sessions. Each node answers for the shards of `__sessions` that it owns. */
export function sessionRoutes(app: FastifyInstance, context: AdminContext): void {
  const { reports, storage } = context;
  context.reports.serve(context, { sessions: ownSessions, session: ownSession, deleteSessions: deleteOwnSessions });

  const complete = <T>(gathered: NodeResponses<T>): NodeResponses<T> =>
    withAbsentCoordinators(gathered, storage(), '__sessions');

  app.get<{ Querystring: { limit?: string; search?: string; after?: string } }>(
    SESSIONS,
    documented({
      summary: 'Persistent MQTT sessions and their subscriptions, by client id',
      query: {
        search: 'Substring of the client id',
        limit: '1 to 1,000; 100 by default',
        after: '`next` from the previous page',
      },
      responses: { 200: 'the sessions' },
    }),
    async (request): Promise<SessionsJson> => {
      allow(request, 'describe');
      const { limit: limitText = '100', search = '', after = '' } = request.query;
      const limit = parseLimit(limitText, MAX_SESSIONS);
      const { answers, ...silent } = complete(await reports.all(ownSessions, { most: limit + 1, search, after }));
      const all = answers.flatMap(({ answer }) => answer);
      const sessions = all.sort((a, b) => (a.clientId < b.clientId ? -1 : 1)).slice(0, limit);
      const next = all.length > limit ? sessions.at(-1)?.clientId : undefined;
      return { sessions, more: next !== undefined, ...(next !== undefined && { next }), ...silent };
    },
  );

  app.get<{ Params: { id: string } }>(
    `${SESSIONS}/:id`,
    documented({
      summary: 'One persistent MQTT session, with all its subscriptions and its will',
      responses: { 200: 'the session', 404: 'error', 503: 'error' },
    }),
    async (request): Promise<SessionDetails> => {
      allow(request, 'describe');
      const { id } = request.params;
      const { answers, silent } = complete(await reports.all(ownSession, id));
      const [found] = answers.flatMap(({ answer }) => answer);
      if (found !== undefined) return found;
      if (silent !== undefined)
        throw new RobustError('NODE_DOWN', `no response from node ${silent.join(', ')}, which may hold the session`, {
          hint: 'Check the nodes with robust-server cluster status',
        });
      throw new RobustError('SESSION_UNKNOWN', `${JSON.stringify(id.slice(0, 200))} has no persistent session`, {
        hint: 'robust-server session ls lists the sessions',
      });
    },
  );

  app.post<{ Body: { clientIds: string[] } }>(
    `${SESSIONS}/delete`,
    documented({
      summary: 'Deletes persistent MQTT sessions, disconnects their clients, and publishes their pending wills',
      authorize: (request) => allow(request, 'alter'),
      body: DELETION,
      responses: { 200: 'the client ids whose session was deleted, and those that failed', 400: 'error' },
    }),
    async (request): Promise<SessionDeletionJson> => {
      const { clientIds } = request.body;
      const { answers, ...silent } = complete(await reports.all(deleteOwnSessions, [...new Set(clientIds)]));
      const deleted = answers.flatMap(({ answer }) => answer.deleted).sort();
      const failed = answers.flatMap(({ answer }) => answer.failed);
      return { deleted, ...(failed.length > 0 && { failed }), ...silent };
    },
  );
}

async function ownSessions(context: AdminContext, query: SessionQuery): Promise<readonly SessionInfo[]> {
  return (await sessionBroker(context)?.sessions?.(query)) ?? [];
}

/** Empty unless this node holds the session. */
async function ownSession(context: AdminContext, clientId: string): Promise<readonly SessionDetails[]> {
  const found = await sessionBroker(context)?.session?.(clientId);
  return found === undefined ? [] : [found];
}

/** Deletes those of the sessions that this node holds. One failure does not affect the others. */
async function deleteOwnSessions(context: AdminContext, clientIds: readonly string[]): Promise<SessionDeletion> {
  const broker = sessionBroker(context);
  const result: SessionDeletion = { deleted: [], failed: [] };
  const deleteOne = async (clientId: string): Promise<void> => {
    try {
      if (await broker?.deleteSession?.(clientId)) result.deleted.push(clientId);
    } catch (error) {
      result.failed.push({ clientId, message: errorMessage(error) });
    }
  };
  await new Pace(context.clock).map(clientIds, deleteOne, SESSIONS_AT_ONCE);
  return result;
}

function sessionBroker(context: AdminContext): ConnectedClients | undefined {
  // two brokers of the same protocol share one session store
  const broker = context.brokers.flatMap(({ clients = [] }) => clients).find(({ sessions }) => sessions !== undefined);
  // a node owns shards before its brokers are open, and must not report those as empty
  if (broker === undefined && context.readiness.phase === 'starting') throw notReady();
  return broker;
}
