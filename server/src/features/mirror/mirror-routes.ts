import type { LateCopy } from '@robustmq/broker-kafka/internal/mirror';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow, mayDo, revocationError } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { withoutHiddenTopics } from '../../admin/hidden-topics.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { type ByName, documented } from '../../admin/openapi.ts';
import { clientGoneSignal } from '../../admin/response-stream.ts';
import { maySee } from '../schemas/schema-access.ts';
import { MIRROR, type MirrorJson } from './mirror-json.ts';
import type { NodeMirror } from './node-mirror.ts';

interface LazyMirror {
  isUsed(): boolean;
  /** @throws NODE_STARTING */
  open(): Promise<NodeMirror>;
}

const GAP_BODY = objectSchema([], {
  acceptGap: { type: 'boolean', description: 'Skip the records that stopped the mirror' },
});

export function mirrorRoutes(app: FastifyInstance, context: AdminContext, { open, isUsed }: LazyMirror): void {
  app.get(
    MIRROR,
    documented({ summary: 'Sources and mirrored topics, with their state and lag', responses: { 200: 'the status' } }),
    async (request): Promise<MirrorJson> => {
      allow(request, 'describe');
      return isUsed() ? visibleStatus(request, context, await (await open()).status()) : { sources: [], topics: [] };
    },
  );

  app.post<ByName & { Body: { acceptGap?: boolean } | undefined }>(
    `${MIRROR}/topics/:name/resume`,
    documented({
      summary: 'Lets a stopped mirror follow its source again',
      authorize(request) {
        allow(request, 'alter');
        allow(request, 'alter', request.params.name);
      },
      body: GAP_BODY,
      isBodyOptional: true,
      responses: { 204: 'resumed' },
    }),
    async (request, reply) => {
      const options = request.body ?? {};
      await (await open()).topics.resume(request.params.name, options);
      return reply.code(204).send();
    },
  );

  app.post<ByName & { Body: { acceptGap?: boolean } | undefined }>(
    `${MIRROR}/topics/:name/copy-late`,
    documented({
      summary: 'Appends the committed records that reached the source of a promoted topic too late',
      authorize(request) {
        allow(request, 'alter');
        allow(request, 'write', request.params.name);
      },
      body: GAP_BODY,
      isBodyOptional: true,
      responses: { 200: 'the number of records' },
    }),
    async (request, reply): Promise<LateCopy> => {
      const gone = clientGoneSignal(reply, context.clock);
      const checkMayContinue = (): void => {
        gone.throwIfAborted();
        const revoked = revocationError(request);
        if (revoked) throw revoked;
      };
      return (await open()).topics.copyLate(request.params.name, { ...request.body, checkMayContinue });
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
