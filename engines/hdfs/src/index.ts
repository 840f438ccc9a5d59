/** Stores segments in HDFS over WebHDFS, in a small number of large files. See README.md. */

import { defineEngine, ENGINE_API_VERSION, type EngineDefinition } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { forecast, MAX_BATCH_BYTES, openObjects } from '@robustmq/engine-objects';
import { openObjectArchive, openObjectProbe } from '@robustmq/engine-objects/internal';
import { backendOf, checkConfig } from './backend.ts';
import { type HdfsSettings, objectSettings, SETTINGS_SCHEMA } from './settings.ts';

export type { HdfsSettings } from './settings.ts';

const engine: EngineDefinition<HdfsSettings> = defineEngine<HdfsSettings>({
  name: 'hdfs',
  apiVersion: ENGINE_API_VERSION,
  version: CORE_VERSION,
  configSchema: SETTINGS_SCHEMA,
  capabilities: { durability: 'pipeline', placement: 'cluster', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  checkConfig,
  open: async (ctx) => {
    const config = objectSettings(ctx.config);
    return await openObjects({ ...ctx, config }, await backendOf(ctx.config, ctx.clock, ctx.logger));
  },
  forecast: (settings, load) => forecast(objectSettings(settings), load),
  openArchive: async (ctx) => {
    const config = objectSettings(ctx.config);
    return await openObjectArchive({ ...ctx, config }, await backendOf(ctx.config, ctx.clock, ctx.logger));
  },
  openProbe: async (ctx) => {
    const config = objectSettings(ctx.config);
    return openObjectProbe({ ...ctx, config }, await backendOf(ctx.config, ctx.clock, ctx.logger));
  },
});

export default engine;
