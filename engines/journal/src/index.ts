/**
 * Replicates segments to the disks of several nodes. An append is acknowledged once a majority of them has synced it.
 */

import { defineEngine, ENGINE_API_VERSION, type EngineDefinition } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { forecast } from './forecast.ts';
import { MAX_BATCH_BYTES } from './limits.ts';
import { openJournal } from './open.ts';
import { checkJournal, checkTopic, type JournalSettings, SEGMENT_SCHEMA, SETTINGS_SCHEMA } from './settings.ts';

export type { JournalSettings } from './settings.ts';

const journal: EngineDefinition<Partial<JournalSettings>> = defineEngine<Partial<JournalSettings>>({
  name: 'journal',
  apiVersion: ENGINE_API_VERSION,
  version: CORE_VERSION,
  configSchema: SETTINGS_SCHEMA,
  segmentConfigSchema: SEGMENT_SCHEMA,
  capabilities: { durability: 'quorum', placement: 'cluster', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  checkConfig: checkJournal,
  checkSegmentConfig: checkTopic,
  open: openJournal,
  forecast,
});

export default journal;
