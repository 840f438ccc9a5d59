import { type JsonSchema, StorageError } from '@robustmq/core';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import { reportChange } from '../../admin/audit-changes.ts';
import type { AdminContext } from '../../admin/context.ts';
import { withoutHiddenTopics } from '../../admin/hidden-topics.ts';
import { documented } from '../../admin/openapi.ts';
import { clientGoneSignal } from '../../admin/response-stream.ts';
import { maySee } from '../schemas/schema-access.ts';
import { MAX_PROMOTED_TOPICS, MIRROR, type MirrorJson, type PromotedJson, type VerifiedJson } from './mirror-json.ts';
import type { NodeMirror } from './node-mirror.ts';

interface LazyMirror {
  isUsed(): boolean;
  /** @throws NODE_STARTING */
  open(): Promise<NodeMirror>;
}

type Named = { Params: { name: string } };

const MAX_VERIFICATIONS = 4;

const PROMOTE_BODY: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  required: ['topics'],
  properties: {
    topics: { type: 'array', minItems: 1, maxItems: MAX_PROMOTED_TOPICS, items: { type: 'string' } },
    force: { type: 'boolean', description: 'Promote what has been copied, whatever the state of the source' },
  },
};

const RESUME_BODY: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  properties: { acceptGap: { type: 'boolean', description: 'Skip the records that stopped the mirror' } },
};

export function mirrorRoutes(app: FastifyInstance, context: AdminContext, { open, isUsed }: LazyMirror): void {
  let verifications = 0;

  app.get(
    MIRROR,
    documented({ summary: 'Sources and mirrored topics, with their state and lag', responses: { 200: 'the status' } }),
    async (request): Promise<MirrorJson> => {
      allow(request, 'describe');
      return isUsed() ? visibleStatus(request, context, await (await open()).status()) : { sources: [], topics: [] };
    },
  );

  app.post<{ Body: { topics: string[]; force?: boolean } }>(
    `${MIRROR}/promote`,
    documented({
      summary: 'Makes mirrored topics writable, together. They never follow their source again',
      authorize: (request) => allow(request, 'alter'),
      body: PROMOTE_BODY,
      responses: { 200: 'where the copied records end', 409: 'the source is still written, or unreachable' },
    }),
    async (request, reply): Promise<PromotedJson> => {
      const { topics, force = false } = request.body;
      for (const topic of topics) allow(request, 'alter', topic);
      try {
        return await (await open()).promote(topics, force, clientGoneSignal(reply, context.clock));
      } catch (error) {
        // refusals are not audited, but this promotion continues in the background
        if (topics.some((name) => context.storage().topic(name)?.mirror?.state === 'promoting'))
          reportChange(request, 'unfinished: ');
        throw error;
      }
    },
  );

  app.post<Named & { Body: { acceptGap?: boolean } | undefined }>(
    `${MIRROR}/topics/:name/resume`,
    documented({
      summary: 'Lets a stopped mirror follow its source again',
      authorize(request) {
        allow(request, 'alter');
        allow(request, 'alter', request.params.name);
      },
      body: RESUME_BODY,
      isBodyOptional: true,
      responses: { 204: 'resumed' },
    }),
    async (request, reply) => {
      const options = request.body ?? {};
      await (await open()).topics.resume(request.params.name, options);
      return reply.code(204).send();
    },
  );

  app.post<Named>(
    `${MIRROR}/topics/:name/verify`,
    documented({
      summary: 'Compares every record of a mirrored topic with its source',
      // it puts load on the source, under the node's own login
      authorize: (request) => allow(request, 'alter'),
      responses: { 200: 'the result for each shard' },
      config: { isReadOnly: true },
    }),
    async (request, reply): Promise<VerifiedJson> => {
      const topic = request.params.name;
      allow(request, 'read', topic);
      if (verifications >= MAX_VERIFICATIONS)
        throw new StorageError('BACKPRESSURE', `this node is already verifying ${MAX_VERIFICATIONS} topics`);
      const signal = AbortSignal.any([clientGoneSignal(reply, context.clock), context.signal]);
      verifications++;
      try {
        return { topic, shards: await (await open()).topics.verify(topic, signal) };
      } finally {
        verifications--;
      }
    },
  );
}

function visibleStatus(request: FastifyRequest, context: AdminContext, { sources, topics }: MirrorJson): MirrorJson {
  const isVisible = ({ topic: name }: { readonly topic: string }): boolean =>
    mayDo(request, 'describe', { type: 'topic', name });
  const censored = (text: string | undefined): string | undefined =>
    text && withoutHiddenTopics(request, context.storage(), text);
  const isOperator = mayDo(request, 'alter', { type: 'cluster', about: request.url });
  return {
    sources: sources.map(({ skipped, unmatched, groupsError, schemas, ...source }) => ({
      ...source,
      skipped: skipped.filter(isVisible),
      unmatched: unmatched.filter((topic) => isVisible({ topic })),
      // it may name a group
      groupsError: groupsError && (isOperator ? censored(groupsError) : 'only an operator may see the reason'),
      schemas: schemas && { ...schemas, refused: schemas.refused.filter(({ subject }) => maySee(request, subject)) },
    })),
    topics: topics.filter(isVisible).map((topic) => ({ ...topic, error: censored(topic.error) })),
  };
}
