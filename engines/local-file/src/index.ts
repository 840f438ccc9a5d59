/** Stores segments on a local disk of this node, in a dedicated segment store. */

import { defineEngine, ENGINE_API_VERSION, type EngineDefinition, storageForecast } from '@robustmq/core';
import { retainedBytes } from '@robustmq/core/internal/engine';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { checkSettings, MAX_BATCH_BYTES } from '@robustmq/engine-segment-store';
import { openLocalFile } from './open.ts';
import { DEFAULT_SETTINGS, type LocalFileSettings, SETTINGS_SCHEMA } from './settings.ts';

export type { LocalFileSettings } from './settings.ts';

const localFile: EngineDefinition<Partial<LocalFileSettings>> = defineEngine<Partial<LocalFileSettings>>({
  name: 'local-file',
  apiVersion: ENGINE_API_VERSION,
  version: CORE_VERSION,
  configSchema: SETTINGS_SCHEMA,
  capabilities: { durability: 'fsync', placement: 'node', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  checkConfig: (config) => checkSettings({ ...DEFAULT_SETTINGS, ...config }),
  open: openLocalFile,
  forecast: (config, load) => {
    const { walFileBytes, walFiles, prices } = { ...DEFAULT_SETTINGS, ...config };
    return storageForecast(retainedBytes(load) + load.nodes * walFiles * walFileBytes, prices.perGbMonth);
  },
});

export default localFile;
