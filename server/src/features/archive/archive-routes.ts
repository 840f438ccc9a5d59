import type { ArchiveStatus, RestoreCheck } from '@robustmq/core/internal/archive';
import type { FastifyInstance } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { visibleReport } from '../../admin/hidden-topics.ts';
import { withAbsentOwners } from '../../admin/node-reports.ts';
import { documented } from '../../admin/openapi.ts';
import { ARCHIVE } from '../../admin/paths.ts';
import type { NodeParts } from '../../node/node-parts.ts';
import { findTopic } from '../topics/topic-routes.ts';
import { storeChecks } from './store-checks.ts';

export interface ArchiveJson extends ArchiveStatus {
  /** Nodes that did not respond; their shards are missing from the result. */
  readonly silent?: readonly number[];
  /** With `check=true`: what a dry run of a restore has found in the stores. */
  readonly check?: RestoreCheck;
}

/** Reports segments that are waiting to be archived, in transfer, failed, or archived. */
export function archiveRoutes(app: FastifyInstance, context: AdminContext, parts: NodeParts): void {
  const checkStores = storeChecks(context, parts);
  context.reports.serve(context, { archive: ownArchiveStatus });

  app.get<{ Querystring: { topic?: string; check?: string } }>(
    ARCHIVE,
    documented({
      summary: 'Segments that are waiting to be archived, in transfer, failed, or archived',
      query: ['topic', 'check'],
      responses: {
        200: 'status per shard, and the manifests; with check=true, what a restore would miss',
        404: 'error',
      },
    }),
    async (request): Promise<ArchiveJson> => {
      const { topic } = request.query;
      allow(request, 'describe', topic);
      const check = request.query.check === 'true' ? await checkStores() : undefined;
      const gathered = await context.reports.all(ownArchiveStatus, topic);
      const storage = context.storage();
      const topics = topic === undefined ? storage.topics() : [findTopic(context, topic)];
      const { answers, ...silent } = withAbsentOwners(gathered, storage, topics);
      // the node that writes an instance's manifests has the latest one
      const manifests = answers.flatMap(({ answer }) => answer.manifests).sort((a, b) => a.number - b.number);
      const isVisible = ({ topic: name }: { topic: string }) => mayDo(request, 'describe', { type: 'topic', name });
      // every node reports all topics, and the lowest also knows what the stores have lost
      const byNode = answers.toSorted((a, b) => (a.node ?? 0) - (b.node ?? 0));
      const unlisted = byNode.find(({ answer }) => answer.unlisted !== undefined)?.answer.unlisted?.filter(isVisible);
      const checked = check?.topics.filter((one) => isVisible(one) && (topic ?? one.topic) === one.topic) ?? [];
      return visibleReport(request, storage, {
        shards: answers.flatMap(({ answer }) => answer.shards).filter(isVisible),
        shardsNotOpen: answers.reduce((sum, { answer }) => sum + answer.shardsNotOpen, 0),
        manifests: [...new Map(manifests.map((manifest) => [manifest.instance, manifest])).values()],
        ...(unlisted && { unlisted }),
        ...(check && { check: { ...check, topics: checked } }),
        ...silent,
      });
    },
  );
}

function ownArchiveStatus(context: AdminContext, topic: string | undefined): Promise<ArchiveStatus> {
  return context.storage().archiveStatus(topic);
}
