import type { EngineHealth, Topic } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { visibleReport } from '../../admin/hidden-topics.ts';
import { withAbsentOwners } from '../../admin/node-reports.ts';
import { documented } from '../../admin/openapi.ts';
import { ENGINES, USAGE } from '../../admin/paths.ts';
import { parseCount, parseLimit } from '../../admin/query.ts';
import { compareText, type ListOrder, sortedPage } from '../../admin/sorted-page.ts';
import { type SpaceUsage, spaceUsageOf } from '../../node/engine-facts.ts';
import { EngineChanges } from '../engines/engine-changes.ts';
import type { TemplateJson } from '../engines/templates.ts';
import { type BackupCost, backupCost } from '../snapshots/backup-cost.ts';
import { NodeSnapshots } from '../snapshots/node-snapshots.ts';
import { type TableUsageJson, tableCosts } from '../tables/table-cost.ts';
import { visibleTables } from '../tables/table-lookup.ts';
import { countedTraffic, type TrafficJson } from './counted-traffic.ts';
import { priceCaveats, type StoredCost, storagePrices, storedCost } from './prices.ts';
import { ownStored, type TopicUsageJson, topicsByInstance, usageOfTopics } from './topic-usage.ts';
import { zonePriceOf } from './traffic.ts';

const MAX_TOPICS = 100;
const FIRST_TOPICS = { search: '', skip: 0, limit: 8 };

export interface UsageJson {
  /** Total number of matching topics; `topics` is one page of them. */
  readonly total: number;
  readonly topics: readonly (TopicUsageJson & TableUsageJson)[];
  /** The tables of all deleted topics, by store. Set if it was requested and there are any. */
  readonly keptTables?: readonly StoredCost[];
  /** Deleted bytes that are still stored, by instance. Set if it was requested and there are any. */
  readonly deleted?: readonly StoredCost[];
  /** The part of `deleted` that is kept for scheduled snapshots. */
  readonly kept?: readonly StoredCost[];
  /** The newest scheduled snapshot, and the requests that the schedule makes regardless of the load. */
  readonly backup?: BackupCost | undefined;
  /** The traffic between nodes. Set in a cluster, if it was requested. */
  readonly traffic?: TrafficJson;
  /** One for each instance whose price is not exact. */
  readonly warnings?: readonly string[];
  readonly silent?: readonly number[];
}

export interface EnginesJson {
  readonly engines: readonly EngineJson[];
  /** What can be added and removed. Set for a user who may alter the cluster. */
  readonly changeable?: { readonly templates: readonly TemplateJson[]; readonly added: readonly string[] };
  readonly silent?: readonly number[];
}

export interface EngineJson {
  readonly instance: string;
  readonly use: string;
  readonly durability: string;
  readonly placement: string;
  readonly isDefault: boolean;
  readonly canStoreTables: boolean;
  readonly perGbMonth: number | undefined;
  /** For the whole cluster, not counting extra copies. Only set with `?stored`, because it reads all chains. */
  readonly storedBytes: number | undefined;
  /** Deleted bytes that are still in the store. Only set with `?stored`, for engines that report them. */
  readonly deletedBytes?: number | undefined;
  /** The number of topics that use the instance, and the first names. Only set with `?topics`. */
  readonly topics?: { readonly total: number; readonly names: readonly string[] } | undefined;
  /** This and the following fields describe only the responding node. */
  readonly health: EngineHealth | undefined;
  readonly fill: SpaceUsage | undefined;
  /** Requests that the budget allows right now, or -1 if there is no budget. */
  readonly putsLeft: number | undefined;
  readonly getsLeft: number | undefined;
  readonly requestCost: number | undefined;
}

type UsageRequest = {
  Querystring: {
    topic?: string;
    engine?: string;
    search?: string;
    internal?: string;
    keptTables?: string;
    deleted?: string;
    traffic?: string;
    skip?: string;
    limit?: string;
  };
};

/** Storage usage and cost, by topic and by engine instance. */
export function usageRoutes(app: FastifyInstance, context: AdminContext, config: Config): void {
  const { reports, metrics } = context;

  app.get<UsageRequest>(
    USAGE,
    documented({
      summary: 'Bytes and cost of topics, by engine instance',
      query: {
        topic: 'Only this topic',
        engine: 'Only topics that use this engine instance, which requires reading all segments',
        search: 'Substring of the name',
        internal: 'If present, includes internal topics',
        keptTables: 'If present, includes the tables of all deleted topics, summed by store',
        deleted: 'If present, includes the deleted bytes that are still stored, which requires reading all segments',
        traffic: 'If present, includes the traffic between nodes in different zones',
        skip: 'Number of topics to skip, in name order',
        limit: '1 to 100; 50 by default',
      },
      responses: { 200: 'a page of topics, and the total count' },
    }),
    async (request): Promise<UsageJson> => {
      allow(request, 'describe');
      const { topic: only, engine, search = '', internal, skip = '0', limit = '50' } = request.query;
      const storage = context.storage();
      const wanted = {
        search: only === undefined ? search.toLowerCase() : '',
        skip: parseCount('skip', skip),
        limit: parseLimit(limit, MAX_TOPICS),
      };
      const order = visibleTopics(request, { withInternal: (internal ?? only) !== undefined });
      const named = only === undefined ? storage.topics() : [storage.topic(only) ?? []].flat();
      const topics = engine === undefined ? named : ((await topicsByInstance(context, [...named])).get(engine) ?? []);
      const { page, total } = await sortedPage(context.clock, topics, order, wanted);
      const tables = request.query.keptTables === undefined ? [] : visibleTables(request, context);
      const kept = tables.filter(({ state, topicId }) => state === 'kept' && storage.topicById(topicId) === undefined);
      const usage = await usageOfTopics(context, page);
      const hasTraffic = request.query.traffic !== undefined && storage.cluster !== undefined;
      const newest = context.services.find(NodeSnapshots)?.schedule?.row?.newest;
      const warnings = priceCaveats(context.engines());
      return {
        total,
        ...usage,
        ...(kept.length > 0 && { keptTables: tableCosts(context.engines(), kept) }),
        ...(request.query.deleted !== undefined && (await deletedCosts(context))),
        // the first snapshot adds everything, so `newBytes` says little about a month
        backup: newest && backupCost(config, newest.bytes, 0),
        ...(hasTraffic && { traffic: await countedTraffic(context, zonePriceOf(config)) }),
        ...(warnings.length > 0 && { warnings }),
      };
    },
  );

  app.get<{ Querystring: { stored?: string; topics?: string } }>(
    ENGINES,
    documented({
      summary: 'Engine instances: health, usage, budget, price',
      query: {
        stored: 'If present, includes the bytes stored on each, which requires counting all segments',
        topics: 'If present, includes the first topics that use each, which requires reading all segments',
      },
      responses: { 200: 'the instances' },
    }),
    async (request): Promise<EnginesJson> => {
      allow(request, 'describe');
      const storage = context.storage();
      const stored =
        request.query.stored === undefined
          ? undefined
          : withAbsentOwners(await reports.all(ownStored, undefined), storage, storage.topics());
      const users =
        request.query.topics === undefined ? undefined : await topicsByInstance(context, [...storage.topics()]);
      const order = visibleTopics(request, { withInternal: false });
      const [perGb, status] = [storagePrices(context.engines(), storage), context.status()];
      const engines = context.engines().map(async (engine): Promise<EngineJson> => {
        const { name, definition } = engine;
        const metric = (family: string): number | undefined => metrics.sums(family, 'instance').get(name);
        const topics = users && (await sortedPage(context.clock, users.get(name) ?? [], order, FIRST_TOPICS));
        return {
          instance: name,
          use: definition.name,
          durability: definition.capabilities.durability,
          placement: definition.capabilities.placement,
          isDefault: name === storage.topicDefaults.settings.engine,
          canStoreTables: definition.tableLocation !== undefined,
          perGbMonth: perGb.get(name),
          storedBytes: stored?.answers.reduce((sum, { answer }) => sum + (answer[name] ?? 0), 0),
          deletedBytes: stored && (await storage.unerasedBytes(name)),
          topics: topics && { total: topics.total, names: topics.page.map((topic) => topic.name) },
          health: status.engines.find(({ instance }) => instance === name)?.health,
          fill: await spaceUsageOf(engine, metrics),
          putsLeft: metric('robust_objects_budget_puts_left'),
          getsLeft: metric('robust_objects_budget_gets_left'),
          requestCost: metric('robust_objects_cost_total'),
        };
      });
      const shown = visibleReport(request, storage, await Promise.all(engines));
      const changes = mayDo(request, 'alter', { type: 'cluster' }) ? context.services.find(EngineChanges) : undefined;
      return {
        engines: shown,
        ...(changes && { changeable: { templates: changes.templates(), added: changes.addedNames() } }),
        ...(stored?.silent && { silent: stored.silent }),
      };
    },
  );
}

function visibleTopics(
  request: FastifyRequest,
  { withInternal }: { readonly withInternal: boolean },
): ListOrder<Topic> {
  return {
    compare: (a, b) => compareText(a.name, b.name),
    textOf: ({ name }) => name,
    isListed: ({ name, internal }) =>
      (withInternal || !internal) && mayDo(request, 'describe', { type: 'topic', name }),
  };
}

async function deletedCosts(context: AdminContext): Promise<Pick<UsageJson, 'deleted' | 'kept'>> {
  const storage = context.storage();
  const prices = storagePrices(context.engines(), storage);
  const costs = context.engines().map(async ({ name }) => {
    const bytes = await storage.unerasedBytes(name);
    return storedCost(name, bytes ?? 0, prices);
  });
  const deleted = (await Promise.all(costs)).filter(({ bytes }) => bytes > 0);
  const kept = [...servicesOf(storage).keptSegments.bytes].map(([name, bytes]) => storedCost(name, bytes, prices));
  return { ...(deleted.length > 0 && { deleted }), ...(kept.length > 0 && { kept }) };
}
