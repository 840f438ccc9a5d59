/** The routes that compare mirrors with their source. They need `alter`, since they load it under the node's login. */
import type { ComparedTopic, Comparison, Finding, Selection } from '@robustmq/broker-kafka/internal/mirror';
import { type JsonSchema, RobustError, StorageError } from '@robustmq/core';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { allow, mayDo, revocationError } from '../../admin/allow.ts';
import { reportChange } from '../../admin/audit-changes.ts';
import type { AdminContext } from '../../admin/context.ts';
import { withoutHiddenTopics } from '../../admin/hidden-topics.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { clientGoneSignal } from '../../admin/response-stream.ts';
import { maySee } from '../schemas/schema-access.ts';
import { byTopic, MAX_PROMOTED_TOPICS, MIRROR, type PromotedJson } from './mirror-json.ts';
import type { NodeMirror } from './node-mirror.ts';

type Selected = Pick<Selection, 'topics' | 'source'>;

const MAX_COMPARISONS = 4;

const SELECTED: Readonly<Record<string, JsonSchema>> = {
  topics: { type: 'array', minItems: 1, maxItems: MAX_PROMOTED_TOPICS, items: { type: 'string' } },
  source: { type: 'string', description: 'Instead of topics: all that this source selects' },
};
const BODY = objectSchema([], SELECTED);
const FORCE: JsonSchema = { type: 'boolean', description: 'Promote what has been copied, even if a check fails' };

export function comparisonRoutes(app: FastifyInstance, context: AdminContext, open: () => Promise<NodeMirror>): void {
  const authorize = (request: FastifyRequest): void => allow(request, 'alter');
  const responses = { 200: 'the answer (equal, different or unknown) and the findings' };
  const readOnly = { authorize, responses, config: { isReadOnly: true } };
  let comparisons = 0;

  async function compare(
    how: 'verify' | 'checkPromotion',
    reply: FastifyReply,
    selected: Selected = {},
  ): Promise<Comparison> {
    const selection = selectionOf(context, reply, how === 'verify' ? 'read' : 'alter', selected);
    if (comparisons >= MAX_COMPARISONS)
      throw new StorageError('BACKPRESSURE', `this node is already running ${MAX_COMPARISONS} comparisons`);
    comparisons++;
    try {
      const result = await (await open()).topics[how](selection);
      const revoked = revocationError(reply.request);
      if (revoked) throw revoked;
      return { ...result, topics: result.topics.filter(({ topic }) => selection.isAllowed?.(topic)) };
    } finally {
      comparisons--;
    }
  }

  app.post<{ Body: Selected | undefined }>(
    `${MIRROR}/verify`,
    documented({
      ...readOnly,
      summary: 'Compares sources with their mirrors, and reads every record',
      body: BODY,
      isBodyOptional: true,
    }),
    (request, reply) => compare('verify', reply, request.body),
  );

  app.post<{ Params: { name: string } }>(
    `${MIRROR}/topics/:name/verify`,
    documented({ ...readOnly, summary: 'Compares one mirrored topic with its source, and reads every record' }),
    async ({ params: { name } }, reply): Promise<ComparedTopic> => {
      const [result] = byTopic(await compare('verify', reply, { topics: [name] }));
      // a caller may look only for a difference in the shards
      if (result !== undefined && (result.answer === 'equal' || result.shards.some(({ difference }) => difference)))
        return result;
      const why = result?.findings.find(({ kind }) => kind === result.answer)?.message;
      throw new RobustError(
        'MIRROR_NOT_READY',
        `${name} ${result?.answer === 'different' ? 'differs' : 'cannot be compared'}: ${why}`,
        { hint: `POST ${MIRROR}/verify lists all findings` },
      );
    },
  );

  app.post<{ Body: Selected }>(
    `${MIRROR}/promote/check`,
    documented({
      ...readOnly,
      summary: "Runs a promotion's checks, and lists the source's active clients",
      body: BODY,
    }),
    (request, reply) => compare('checkPromotion', reply, request.body),
  );

  app.post<{ Body: Selected & { force?: boolean } }>(
    `${MIRROR}/promote`,
    documented({
      summary: 'Makes mirrored topics writable, together. They never follow their source again',
      authorize,
      body: objectSchema([], { ...SELECTED, force: FORCE }),
      responses: { 200: 'where the copied records end, and what force gave up', 409: 'a check has failed' },
    }),
    async (request, reply): Promise<PromotedJson> => {
      const { topics, source, force } = request.body;
      if ((topics ?? source) === undefined) throw new RobustError('REQUEST_INVALID', 'give either topics or source');
      const selection = selectionOf(context, reply, 'alter', request.body);
      try {
        return await (await open()).promote({ ...selection, force });
      } catch (error) {
        const begun = [...context.storage().topics()].filter(({ mirror }) => mirror?.state === 'promoting');
        // refusals are not audited, but this promotion continues in the background
        if (begun.some(({ name, mirror }) => topics?.includes(name) ?? mirror?.source === source))
          reportChange(request, 'unfinished: ');
        throw error;
      }
    },
  );
}

function selectionOf(
  context: AdminContext,
  reply: FastifyReply,
  operation: 'read' | 'alter',
  { topics, source }: Selected,
): Selection {
  const { request, server } = reply;
  if (topics !== undefined && source !== undefined)
    throw new RobustError('REQUEST_INVALID', 'give either topics or source, not both');
  for (const topic of topics ?? []) allow(request, operation, topic);
  return {
    topics,
    source,
    signal: AbortSignal.any([clientGoneSignal(reply, context.clock), context.signal]),
    isAllowed: (name) =>
      request.client !== undefined &&
      server.access.isValid(request.client) &&
      mayDo(request, 'alter', { type: 'cluster', about: request.url }) &&
      mayDo(request, operation, { type: 'topic', name }),
    censor: (finding) => censored(context, request, finding),
  };
}

function censored(context: AdminContext, request: FastifyRequest, finding: Finding): Finding {
  const { check, kind, topic, group, subject, message } = finding;
  if (group !== undefined && !mayDo(request, 'describe', { type: 'group', name: group }))
    return { check, kind, topic, message: 'this concerns a group that you may not describe' };
  if (subject !== undefined && !maySee(request, subject))
    return { check, kind, topic, message: 'this concerns a subject that you may not see' };
  return { ...finding, message: withoutHiddenTopics(request, context.storage(), message) };
}
