/**
 * Stores segments in one LevelDB, an ordered key-value store. Read in this order: rows.ts (the stored format), draft.ts
 * (the changes), commits.ts (group commit), database.ts (opening and verifying the database), engine.ts (the methods
 * that core calls).
 */
import { defineEngine, ENGINE_API_VERSION, type EngineDefinition } from '@robustmq/core';
import { LevelEngine } from './engine.ts';
import { MAX_BATCH_BYTES, SETTINGS, type Settings } from './settings.ts';

export type { Settings } from './settings.ts';

const engine: EngineDefinition<Settings> = defineEngine<Settings>({
  name: 'level',
  apiVersion: ENGINE_API_VERSION,
  version: '0.1.0',
  configSchema: SETTINGS,
  capabilities: { durability: 'fsync', placement: 'node', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  open: (ctx) => LevelEngine.open(ctx),
});

export default engine;
