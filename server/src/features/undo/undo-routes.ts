import { withSharing } from '@robustmq/broker-common/internal/topics';
import { RobustError, type TopicOverrides } from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';
import { topicOverrides } from '@robustmq/core/internal/settings';
import type { TopicRestore, TopicRestores } from '@robustmq/core/internal/snapshot';
import { refuseIfProtected } from '@robustmq/core/internal/topics';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { type ByName, documented } from '../../admin/openapi.ts';
import { DELETED_TOPICS, TOPIC_RESTORES, TOPICS } from '../../admin/paths.ts';
import { clientGoneSignal } from '../../admin/response-stream.ts';
import type { NodeFeature } from '../../node/node-parts.ts';
import { parseTime } from '../records/reset-target.ts';
import { NodeSnapshots } from '../snapshots/node-snapshots.ts';
import { findTopic } from '../topics/topic-routes.ts';
import type { DeletedTopicsJson } from './deleted-topics.ts';
import { changeEffects, deletionEffects, keptEffects } from './effects.ts';
import { erasing } from './erase.ts';

const NAME = { type: 'string', minLength: 1, maxLength: 249 };
const RESTORE = objectSchema(['topic'], {
  topic: { ...NAME, description: 'Its name, or the id of a deleted topic that has lost its name' },
  as: { ...NAME, description: 'Copy it under another name' },
  at: {
    type: 'string',
    description: 'Copy it from the newest snapshot up to a time, such as 2030-01-31T08:00Z or "2h ago"',
  },
  validateOnly: { type: 'boolean' },
});
const EFFECTS = objectSchema([], {
  settings: { ...objectSchema([], topicOverrides({ nullable: true })), description: 'Absent for a deletion' },
  erase: { type: 'boolean' },
});
const MAX_DELETED = 1000;

export const feature: NodeFeature = (app, context, parts) => {
  const stopping = new AbortController();
  const signal = AbortSignal.any([stopping.signal, context.signal]);
  let opened: Promise<TopicRestores> | undefined;
  const open = async (): Promise<TopicRestores> => {
    const { TopicRestores } = await import('@robustmq/core/internal/snapshot');
    const snapshots = context.services.get(NodeSnapshots);
    return new TopicRestores({
      storage: context.storage(),
      cluster: snapshots.cluster,
      mayRun: hasRole(parts.traits, 'broker'),
      signal,
      withStore: (run) => snapshots.withStore(signal, run),
      restoreState: async (...what) => (await import('./restore-state.ts')).restoreState(context, ...what),
      roomOn: async (instance) => (await import('./room.ts')).roomOn(context, instance),
      passedReaders: async (...what) => (await import('./passed-groups.ts')).passedGroups(context, ...what),
    });
  };
  const restores = (): Promise<TopicRestores> => {
    context.storage(); // throws while the node is starting
    opened ??= open();
    return opened;
  };
  restoreRoutes(app, context, restores);
  previewRoutes(app, context);
  context.topicExtensions.push(erasing(context));
  context.reports.serve(context, { lastReads });
  parts.featureSteps.push({
    prepare: () => parts.shutdown.addStorageClient('topic restores', async () => stopping.abort()),
    async start() {
      // a node that does not answer must not keep a topic from being deleted
      context.storage().services.keptTopics.beforeDeletion = async ({ id }) =>
        void (await context.reports.all(lastReads, id));
      if (context.services.get(NodeSnapshots).hasLocation) void (await restores()).run();
    },
  });
};

async function lastReads(context: AdminContext, topicId: string): Promise<boolean> {
  await context.storage().services.allowLastReads(topicId);
  return true;
}

/** They need the same permission as a snapshot, because they read records that no access rule covers any more. */
function restoreRoutes(app: FastifyInstance, { clock }: AdminContext, restores: () => Promise<TopicRestores>): void {
  app.post<{ Body: { topic: string; as?: string; at?: string; validateOnly?: boolean } }>(
    TOPIC_RESTORES,
    documented({
      summary: 'Undoes the removals of a topic, or starts to copy it from a snapshot; it never overwrites a topic',
      authorize: (request) => allow(request, 'alter'),
      body: RESTORE,
      responses: {
        200: 'with validateOnly: the plan',
        202: 'the restore; a copy is still running',
        404: 'error',
        409: 'error',
      },
    }),
    async (request, reply) => {
      const { topic, as, at: text, validateOnly: isDryRun } = request.body;
      allow(request, 'create', as ?? topic);
      const at = text === undefined ? undefined : parseTime(text, clock.wall());
      if (text !== undefined && at === undefined)
        throw invalidRequest(
          `at can't be ${JSON.stringify(text)}`,
          'Use a time such as 2030-01-31T08:00Z, or "2h ago"',
        );
      return reply.code(isDryRun ? 200 : 202).send(await (await restores()).start({ topic, as, at, isDryRun }));
    },
  );

  app.get<ByName>(
    `${TOPIC_RESTORES}/:name`,
    documented({
      summary: 'The progress of the restore under this name, and its result for a day',
      responses: { 200: 'the restore', 404: 'error' },
    }),
    async (request): Promise<TopicRestore> => {
      allow(request, 'alter');
      const found = await (await restores()).status(request.params.name);
      if (found !== undefined) return found;
      throw new RobustError('TOPIC_UNKNOWN', `no topic ${JSON.stringify(request.params.name)} was restored lately`);
    },
  );
}

function previewRoutes(app: FastifyInstance, context: AdminContext): void {
  app.post<ByName & { Body: { settings?: TopicOverrides; erase?: boolean } }>(
    `${TOPICS}/:name/effects`,
    documented({
      summary: 'What a deletion or a change of settings would destroy, and whether a snapshot can bring it back',
      authorize: (request) => allow(request, 'describe', request.params.name),
      body: EFFECTS,
      config: { isReadOnly: true },
      responses: { 200: 'the effects', 400: 'error', 404: 'error' },
    }),
    async (request) => {
      const [{ name }, { settings, erase = false }, storage] = [request.params, request.body, context.storage()];
      allow(request, settings === undefined ? 'delete' : 'alter', name);
      if (erase) allow(request, 'alter');
      const kept = erase ? await keptEffects(context, name) : undefined;
      if (kept && storage.topic(name) === undefined) return kept;
      const topic = findTopic(context, name);
      const options = { validateOnly: true, allowWeakerDurability: true };
      const after = settings && (await storage.alterTopic(name, withSharing(storage, name, settings), options));
      if (after === undefined) refuseIfProtected(topic);
      if (after === undefined && topic.internal) throw new RobustError('TOPIC_INVALID', `${name} is an internal topic`);
      const effects = await (after
        ? changeEffects(context, topic, after, erase)
        : deletionEffects(context, topic, erase));
      return { ...effects, lines: [...effects.lines, ...(kept?.lines ?? [])] };
    },
  );

  app.get(
    DELETED_TOPICS,
    documented({
      summary: `Up to ${MAX_DELETED} topics that a restore can bring back, or give records back; reads the topics of each snapshot`,
      responses: { 200: 'the topics', 400: 'error' },
    }),
    async (request, reply): Promise<DeletedTopicsJson> => {
      allow(request, 'alter');
      const { deletedTopics } = await import('./deleted-topics.ts');
      return await deletedTopics(context, MAX_DELETED, clientGoneSignal(reply, context.clock));
    },
  );
}
