import { StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { Appended } from '@robustmq/core/internal/shard';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest, notReady } from '../../admin/errors.ts';
import { visibleReport } from '../../admin/hidden-topics.ts';
import { documented } from '../../admin/openapi.ts';
import { EVENTS } from '../../admin/paths.ts';
import { responseStream } from '../../admin/response-stream.ts';
import type { NodeFeature, NodeParts } from '../../node/node-parts.ts';
import type { NodeStatus } from '../../node/readiness.ts';
import { dashboardRoutes } from './dashboard-routes.ts';
import { History, type Point } from './history.ts';

const INTERVAL_MS = 2000;
const MAX_STREAMS = 64;
const MAX_TOPICS = 50;
/** Maximum number of problems per event, and separately of warnings: each of ten thousand shards may have one. */
const MAX_PROBLEMS = 100;

/** Payloads by event name. */
export interface Events {
  readonly status: NodeStatus & { readonly moreProblems: number; readonly isCluster: boolean; readonly time: number };
  /** The first event has the last hour, later ones only new points. */
  readonly points: readonly Point[];
  /** Records and bytes appended per second to each topic, summed over all nodes. */
  readonly rates: readonly (Appended & { readonly topic: string })[];
}

export const feature: NodeFeature = (app, context, parts) => {
  eventRoutes(app, context, parts);
  dashboardRoutes(app);
};

/** Live data as server-sent events. */
function eventRoutes(app: FastifyInstance, context: AdminContext, parts: NodeParts): void {
  const history = new History(context.metrics, parts.machineClock);
  parts.shutdown.add('history', async () => history.close());
  context.reports.serve(context, { appended: ownAppended });

  let streams = 0;
  app.get<{ Querystring: { topics?: string } }>(
    EVENTS,
    {
      ...documented({
        summary: 'Server-sent events, every 2 s',
        query: { topics: 'Up to 50 comma-separated topics to send rates for' },
        responses: {
          200: 'status: /status.json without memory. points: rates and load of this node, starting with the last hour. rates: records/s and bytes/s',
          503: 'error',
        },
      }),
      exposeHeadRoute: false,
    },
    async (request, reply) => {
      allow(request, 'describe');
      const topics = (request.query.topics ?? '').split(',').filter((name) => name !== '');
      if (topics.length > MAX_TOPICS) throw invalidRequest(`topics may list at most ${MAX_TOPICS} names`);
      if (streams >= MAX_STREAMS)
        throw new StorageError('BACKPRESSURE', `this node already has ${MAX_STREAMS} open event streams`, {
          hint: 'Close a dashboard, or use another node',
        });
      const { signal, write, end } = responseStream(reply, 'text/event-stream', context);
      const send = <N extends keyof Events>(name: N, data: Events[N]): Promise<void> =>
        write(`event: ${name}\ndata: ${JSON.stringify(data)}\n\n`);
      const rates = rateMeter(context);
      const { points } = history;
      streams++;
      try {
        for (let sent: Point | undefined; !signal.aborted; await sleep({ ...context, signal }, INTERVAL_MS)) {
          await send('status', statusOf(context, request));
          const fresh = points.slice(sent === undefined ? 0 : points.lastIndexOf(sent) + 1);
          sent = points.at(-1);
          if (fresh.length > 0) await send('points', fresh);
          const found = await rates(topics.filter((name) => mayDo(request, 'describe', { type: 'topic', name })));
          if (found.length > 0) await send('rates', found);
        }
      } catch (err) {
        if (!signal.aborted) context.logger.warn({ err }, 'an event stream failed');
      }
      streams--;
      end();
      return reply;
    },
  );
}

function statusOf({ status, readiness, clock }: AdminContext, request: FastifyRequest): Events['status'] {
  const all = status();
  const [problems, warnings] = [all.problems.slice(0, MAX_PROBLEMS), all.warnings.slice(0, MAX_PROBLEMS)];
  const moreProblems = all.problems.length + all.warnings.length - problems.length - warnings.length;
  const isCluster = readiness.storage?.cluster !== undefined;
  const shown = visibleReport(request, readiness.storage, { ...all, problems, warnings });
  return { ...shown, moreProblems, isCluster, time: clock.wall() };
}

/** Each call returns the rates since the previous call. */
function rateMeter({ reports, readiness, clock }: AdminContext): (names: string[]) => Promise<Events['rates']> {
  let before: { at: number; byNode: Map<number | undefined, Record<string, Appended>> } | undefined;
  return async (names) => {
    const topics = names.flatMap((name) => readiness.storage?.topic(name) ?? []);
    if (topics.length === 0) return [];
    const [then, at, ids] = [before, clock.monotonic(), topics.map(({ id }) => id)];
    const { answers } = await reports.all(ownAppended, ids);
    before = { at, byNode: new Map(answers.map(({ node, answer }) => [node, answer])) };
    if (then === undefined) return [];
    // computed per node, because a node's count drops when a shard leaves it
    const rate = (id: string, of: keyof Appended): number =>
      answers.reduce((sum, { node, answer }) => {
        const now = answer[id]?.[of] ?? 0;
        return sum + (1000 * Math.max(0, now - (then.byNode.get(node)?.[id]?.[of] ?? now))) / (at - then.at);
      }, 0);
    return topics.map(({ id, name }) => ({ topic: name, records: rate(id, 'records'), bytes: rate(id, 'bytes') }));
  };
}

/** The records and bytes appended to these topics on this node, by topic id. */
function ownAppended({ readiness: { storage } }: AdminContext, ids: readonly string[]): Record<string, Appended> {
  if (storage === undefined) throw notReady();
  const topics = ids.flatMap((id) => storage.topicById(id) ?? []);
  return Object.fromEntries(topics.map((topic) => [topic.id, storage.appended(topic)]));
}
