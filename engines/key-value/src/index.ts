/**
 * Turns an ordered key-value store into a storage engine. Read in this order: store.ts (what an author supplies),
 * rows.ts (the stored format), draft.ts (the changes), commits.ts (group commit), local-table.ts and shared-table.ts
 * (how a commit is made safe), engine.ts (the methods that core calls).
 */
export { defineKeyValueEngine, type KeyValueEngineDefinition, type KeyValueEngineOptions } from './define.ts';
export { type LevelDatabase, levelStore } from './level-store.ts';
export type { Change, Condition, Entry, KeyRange, KeyValueStore, StoreLimits } from './store.ts';
