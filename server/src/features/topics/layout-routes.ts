import type { Topic } from '@robustmq/core';
import { archiveTiers } from '@robustmq/core/internal/settings';
import {
  addInstanceLayout,
  ageOfBucket,
  emptyInstanceLayout,
  type InstanceLayout,
  type LayoutQuery,
  type LayoutReport,
  type NextStep,
  type ShardLayout,
} from '@robustmq/core/internal/storage';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { notReady } from '../../admin/errors.ts';
import { withAbsentOwners } from '../../admin/node-reports.ts';
import { type ByName, documented } from '../../admin/openapi.ts';
import { TOPICS } from '../../admin/paths.ts';
import { parseCount, parseLimit } from '../../admin/query.ts';
import { type StoragePrices, storagePrices, storedCost } from '../cost/prices.ts';
import { type AgeAxis, ageAxisOf, columnsOf } from './age-axis.ts';
import { findTopic } from './topic-routes.ts';

export interface LayoutJson extends Pick<LayoutReport, 'lostOffsets' | 'unavailableShards'> {
  /** The wall time from which ages are counted. */
  readonly now: number;
  readonly axis: AgeAxis;
  /** The topic's engine, its archive tiers in order, then instances that it no longer uses but that hold data. */
  readonly tiers: readonly TierJson[];
  readonly shards: readonly (ShardLayout & { readonly owner: number })[];
  readonly failure: LayoutReport['failure'];
  /** Nodes that did not respond. Their shards are not counted. */
  readonly silent?: readonly number[];
}

export interface TierJson extends Pick<InstanceLayout, 'instance' | 'bytes' | 'segments' | 'offsets' | 'copyBytes'> {
  readonly role: 'engine' | 'archive' | 'former';
  /** For an archive tier: the age at which segments move to it. */
  readonly afterMs: number | undefined;
  readonly perGbMonth: number | undefined;
  /** Including the local copies. Undefined if the engine has no price. */
  readonly perMonth: number | undefined;
  /** Absent if the tier has no segment. */
  readonly range: Pick<InstanceLayout, 'start' | 'end' | 'oldestAt' | 'newestAt'> | undefined;
  /** Bytes for each column of the axis. */
  readonly columns: readonly number[];
  readonly copyColumns: readonly number[];
  readonly next: readonly NextStep[];
}

const MAX_SHARDS = 100;
const SEGMENTS_PER_PAGE = 10;

type LayoutRequest = ByName & { Querystring: Partial<Record<'skip' | 'limit' | 'shard' | 'skipSegments', string>> };

export function layoutRoutes(app: FastifyInstance, context: AdminContext): void {
  context.reports.serve(context, { layout: ownLayout });

  app.get<LayoutRequest>(
    `${TOPICS}/:name/layout`,
    documented({
      summary: "A topic's bytes by tier and age, their cost, and what moves or expires next. It opens the shards",
      query: {
        skip: 'Number of shards to skip in the list. The tiers always count all shards',
        limit: `Number of shards to list, 1 to ${MAX_SHARDS}; 16 by default`,
        shard: `A listed shard, whose newest ${SEGMENTS_PER_PAGE} segments are included`,
        skipSegments: 'Number of its newest segments to skip',
      },
      responses: { 200: 'the tiers, and a page of shards', 400: 'error', 404: 'error' },
    }),
    async (request): Promise<LayoutJson> => {
      allow(request, 'describe', request.params.name);
      const topic = findTopic(context, request.params.name);
      const storage = context.storage();
      const { skip = '0', limit = '16', shard = skip, skipSegments = '0' } = request.query;
      const start = parseCount('skip', skip);
      const end = Math.min(topic.shards, start + parseLimit(limit, MAX_SHARDS));
      const now = context.clock.wall();
      const page = { shard: parseCount('shard', shard), skip: parseCount('skipSegments', skipSegments) };
      const query = { now, shards: { start, end }, segments: { ...page, limit: SEGMENTS_PER_PAGE } };
      const gathered = await context.reports.all(ownLayout, { topicId: topic.id, query });
      const { answers, ...silent } = withAbsentOwners(gathered, storage, [topic]);
      const reports = answers.map(({ answer }) => answer);
      const sums = sumByInstance(topic, reports);
      const oldestAt = Math.min(now, ...sums.map((sum) => sum.oldestAt));
      const axis = ageAxisOf(now - oldestAt, archiveTiers(topic.settings)[0]?.after);
      const prices = storagePrices(context.engines(), storage);
      const listed = new Map(reports.flatMap(({ shards }) => shards).map((one) => [one.index, one]));
      const shards = Array.from({ length: Math.max(0, end - start) }, (_, at) => {
        const index = start + at;
        const missing = { index, error: 'Its owner did not report it', blocks: [], segmentCount: 0, liveCount: 0 };
        return { ...(listed.get(index) ?? missing), owner: storage.ownerOf(topic, index).node };
      });
      return {
        now,
        axis,
        tiers: sums.map((sum) => tierOf(sum, topic, { now, axis, prices })),
        shards,
        lostOffsets: reports.reduce((sum, report) => sum + report.lostOffsets, 0),
        unavailableShards: reports.reduce((sum, report) => sum + report.unavailableShards, 0),
        failure: reports.find(({ failure }) => failure !== undefined)?.failure,
        ...silent,
      };
    },
  );
}

function sumByInstance({ settings }: Topic, reports: readonly LayoutReport[]): InstanceLayout[] {
  const found = reports.flatMap(({ instances }) => instances);
  const configured = [settings.engine, ...archiveTiers(settings).map(({ to }) => to)];
  return [...new Set([...configured, ...found.map(({ instance }) => instance).sort()])].map((instance) => {
    const sum = emptyInstanceLayout(instance);
    for (const more of found) if (more.instance === instance) addInstanceLayout(sum, more);
    return sum;
  });
}

function tierOf(
  { ages, copyAges, start, end, oldestAt, newestAt, ...sums }: InstanceLayout,
  { settings }: Topic,
  { now, axis, prices }: { readonly now: number; readonly axis: AgeAxis; readonly prices: StoragePrices },
): TierJson {
  const { instance, bytes, copyBytes, segments } = sums;
  const afterMs = archiveTiers(settings).find(({ to }) => to === instance)?.after;
  return {
    ...sums,
    role: instance === settings.engine ? 'engine' : afterMs === undefined ? 'former' : 'archive',
    afterMs,
    perGbMonth: prices.get(instance),
    perMonth: storedCost(instance, bytes + copyBytes, prices).perMonth,
    range: segments === 0 ? undefined : { start, end, oldestAt, newestAt },
    columns: columnsOf(ages, axis, Math.max(0, now - newestAt), now - oldestAt),
    copyColumns: columnsOf(copyAges, axis, 0, ageOfBucket(copyAges.length)),
  };
}

/** @throws if this node does not know the topic yet, so that its shards are not reported as empty */
async function ownLayout(
  context: AdminContext,
  { topicId, query }: { readonly topicId: string; readonly query: LayoutQuery },
): Promise<LayoutReport> {
  const topic = context.storage().topicById(topicId);
  const report = topic && (await context.storage().layout(topic, query));
  if (report === undefined) throw notReady();
  return report;
}
