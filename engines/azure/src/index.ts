/** Stores segments in Azure Blob Storage, within a request budget. See README.md. */

import { defineEngine, ENGINE_API_VERSION, type EngineDefinition } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { forecast, MAX_BATCH_BYTES, openObjects } from '@robustmq/engine-objects';
import { openObjectArchive, openObjectBlobs, openObjectProbe, tablePrices } from '@robustmq/engine-objects/internal';
import { backendOf } from './backend.ts';
import { billingOf } from './billing.ts';
import { checkSettings } from './check-settings.ts';
import { type AzureSettings, SETTINGS_SCHEMA } from './settings.ts';
import { tableLocation } from './table-location.ts';

export type { AzureSettings } from './settings.ts';

const engine: EngineDefinition<AzureSettings> = defineEngine<AzureSettings>({
  name: 'azure',
  apiVersion: ENGINE_API_VERSION,
  version: CORE_VERSION,
  configSchema: SETTINGS_SCHEMA,
  capabilities: { durability: 'object-store', placement: 'cluster', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  checkConfig: checkSettings,
  // not connectionString, which also contains the address
  reloadableSettings: ['accountKey', 'sasToken'],
  open: async (ctx) => await openObjects(ctx, await backendOf(ctx)),
  forecast: (settings, load) => forecast(settings, load, billingOf(settings)),
  openArchive: async (ctx) => await openObjectArchive(ctx, await backendOf(ctx)),
  tableLocation,
  tablePrices: (settings) => tablePrices(settings, billingOf(settings)),
  openBlobs: async (ctx) => openObjectBlobs(ctx, await backendOf(ctx)),
  openProbe: async (ctx) => openObjectProbe(ctx, await backendOf(ctx)),
});

export default engine;
