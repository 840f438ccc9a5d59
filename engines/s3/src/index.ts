/** Stores segments in S3, MinIO or any S3-compatible store, within a request budget. See README.md. */

import { defineEngine, ENGINE_API_VERSION, type EngineDefinition } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { forecast, MAX_BATCH_BYTES, openObjects } from '@robustmq/engine-objects';
import { openObjectArchive, openObjectBlobs, openObjectProbe, tablePrices } from '@robustmq/engine-objects/internal';
import { backendOf } from './backend.ts';
import { billingOf } from './billing.ts';
import { checkSettings, type S3Settings, SETTINGS_SCHEMA } from './settings.ts';
import { tableLocation } from './table-location.ts';

export type { S3Settings } from './settings.ts';

const engine: EngineDefinition<S3Settings> = defineEngine<S3Settings>({
  name: 's3',
  apiVersion: ENGINE_API_VERSION,
  version: CORE_VERSION,
  configSchema: SETTINGS_SCHEMA,
  capabilities: { durability: 'object-store', placement: 'cluster', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  checkConfig: checkSettings,
  reloadableSettings: ['accessKeyId', 'secretAccessKey', 'sessionToken'],
  open: async (ctx) => {
    const current = (): S3Settings => ({ ...ctx.config, ...ctx.currentConfig() });
    return await openObjects(ctx, await backendOf(ctx.config, ctx.clock, current));
  },
  forecast: (settings, load) => forecast(settings, load, billingOf(settings)),
  openArchive: async (ctx) => await openObjectArchive(ctx, await backendOf(ctx.config, ctx.clock)),
  tableLocation,
  tablePrices: (settings) => tablePrices(settings, billingOf(settings)),
  openBlobs: async (ctx) => openObjectBlobs(ctx, await backendOf(ctx.config, ctx.clock)),
  openProbe: async (ctx) => openObjectProbe(ctx, await backendOf(ctx.config, ctx.clock)),
});

export default engine;
