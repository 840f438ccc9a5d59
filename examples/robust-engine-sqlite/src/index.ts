/**
 * Stores segments in one SQLite database. Read in this order: schema.ts (the tables), work.ts (the messages to and from
 * the writer thread), store.ts (what that thread does), worker.ts and proof.ts (its entry point and the commit
 * counter), database.ts (the thread's client, with group commit), engine.ts (the methods that core calls).
 */
import { defineEngine, ENGINE_API_VERSION, type EngineDefinition } from '@robustmq/core/engine';
import { SqliteEngine } from './engine.ts';
import { MAX_BATCH_BYTES, SETTINGS, type Settings } from './settings.ts';

export type { Settings } from './settings.ts';

const engine: EngineDefinition<Settings> = defineEngine<Settings>({
  name: 'sqlite',
  apiVersion: ENGINE_API_VERSION,
  version: '0.1.0',
  configSchema: SETTINGS,
  capabilities: { durability: 'fsync', placement: 'node', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  open: (ctx) => SqliteEngine.open(ctx),
});

export default engine;
