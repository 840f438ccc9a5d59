import type { Topic, TopicOverrides, TopicSettings } from '@robustmq/core';
import { topicOverrides } from '@robustmq/core/internal/settings';
import { erasureDelayMs } from '@robustmq/core/internal/shard';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import { checkBody } from '../../admin/bodies.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { TOPICS } from '../../admin/paths.ts';
import { parseCount } from '../../admin/query.ts';
import type { NodeFeature } from '../../node/node-parts.ts';
import { findTopic } from '../topics/topic-routes.ts';
import { ownTraffic } from './counted-traffic.ts';
import { addStoredMetrics } from './metrics.ts';
import type { Load } from './policy.ts';
import { forecastTopic, type TopicForecastJson } from './topic-forecast.ts';
import { ownStored, ownUsage, type TopicUsageJson, usageOfTopics } from './topic-usage.ts';
import { zonePriceOf } from './traffic.ts';
import { usageRoutes } from './usage-routes.ts';
import { writeRateOf } from './write-rate.ts';

const POLICY_SETTINGS = ['engine', 'retention', 'segment', 'archive', 'table'];
const POLICY = objectSchema(
  [],
  Object.fromEntries(
    Object.entries(topicOverrides({ nullable: true })).filter(([name]) => POLICY_SETTINGS.includes(name)),
  ),
);

export interface TopicCostJson extends TopicUsageJson {
  /** Nodes that did not respond. Their shards are not counted. */
  readonly silent?: readonly number[];
  /** Set if it was requested and the write rate is known. */
  readonly forecast?: TopicForecastJson;
}

type CostRequest = { Params: { name: string }; Querystring: { forecast?: string; settings?: string; load?: string } };

export const feature: NodeFeature = (app, context, { config }) => {
  usageRoutes(app, context, config);
  costRoutes(app, context, { perGbBetweenZones: zonePriceOf(config), erasureDelayMs: erasureDelayMs(config.storage) });
  context.reports.serve(context, { topics: ownUsage, stored: ownStored, traffic: ownTraffic });
  addStoredMetrics(context.metrics, { ...context, storage: () => context.readiness.storage });
};

function costRoutes(
  app: FastifyInstance,
  context: AdminContext,
  configured: Pick<Load, 'perGbBetweenZones' | 'erasureDelayMs'>,
): void {
  app.get<CostRequest>(
    `${TOPICS}/:name/cost`,
    documented({
      summary: 'Bytes and monthly cost of a topic by tier, and what other settings would cost',
      query: {
        forecast: 'If present, includes a forecast, which opens the shards. Implied by settings and load',
        settings: `Changes to compare with, as JSON: ${POLICY_SETTINGS.join(', ')}. They are not applied`,
        load: 'Bytes per second to forecast; by default measured from the segments',
      },
      responses: { 200: 'the bytes and cost', 400: 'error', 404: 'error' },
    }),
    async (request) => {
      allow(request, 'describe', request.params.name);
      const topic = findTopic(context, request.params.name);
      const { settings, load } = request.query;
      const isForecast = (request.query.forecast ?? settings ?? load) !== undefined;
      const proposed = settings === undefined ? undefined : await proposedSettings(context, topic, settings);
      const rate = load === undefined ? undefined : parseCount('load', load);
      const { topics, ...silent } = await usageOfTopics(context, [topic]);
      // a rate measured without the shards of a silent node would be too low
      const bytesPerSecond = rate ?? (isForecast && !silent.silent ? await measuredRate(context, topic) : 0);
      const forecast =
        bytesPerSecond > 0
          ? await forecastTopic(context, topic, proposed, { bytesPerSecond, ...configured })
          : undefined;
      return { ...topics[0], ...silent, forecast };
    },
  );
}

/** @throws REQUEST_INVALID, and the errors of altering the topic */
async function proposedSettings(context: AdminContext, topic: Topic, text: string): Promise<TopicSettings> {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    throw invalidRequest('settings must be JSON', 'For example: {"archive":{"to":"cold"}}');
  }
  const options = { validateOnly: true, allowWeakerDurability: true };
  return (await context.storage().alterTopic(topic.name, checkBody<TopicOverrides>(json, POLICY), options)).settings;
}

async function measuredRate(context: AdminContext, topic: Topic): Promise<number> {
  // compaction rewrites the history that the rate is measured from
  if (topic.settings.cleanup !== 'delete') return 0;
  const shards = await Promise.all(
    context
      .storage()
      .shards(topic)
      .map((shard) => shard.segments()),
  );
  return shards.reduce((sum, segments) => sum + writeRateOf(segments, context.clock.wall()), 0);
}
