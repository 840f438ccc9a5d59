/** Stores segments in process memory, for data that may be lost when the process ends. See README.md. */

import { defineEngine, ENGINE_API_VERSION, type EngineDefinition, storageForecast } from '@robustmq/core';
import { retainedBytes } from '@robustmq/core/internal/engine';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import type { MemoryConfig } from './config.ts';
import { MemoryEngine } from './memory-engine.ts';

export type { MemoryConfig } from './config.ts';

const MiB = 1024 * 1024;
const MAX_BATCH_BYTES = 16 * MiB;
const PER_GB_MONTH = 4.9;

const engine: EngineDefinition<MemoryConfig> = defineEngine<MemoryConfig>({
  name: 'memory',
  apiVersion: ENGINE_API_VERSION,
  version: CORE_VERSION,
  configSchema: {
    type: 'object',
    additionalProperties: false,
    properties: {
      limitBytes: {
        type: 'integer',
        unit: 'bytes',
        minimum: 32 * MiB,
        default: 256 * MiB,
        description: 'Limit for all segments of this instance; the oldest are deleted when usage nears it',
      },
      prices: {
        type: 'object',
        additionalProperties: false,
        default: {},
        description: 'Price of memory, in any currency, for `robust-server cost`',
        properties: {
          perGbMonth: {
            type: 'number',
            minimum: 0,
            default: PER_GB_MONTH,
            description:
              'Price of 1 GiB for a month; the default is for an AWS machine (r7g.large, us-east-1, 2025), in US dollars',
          },
        },
      },
    },
  },
  capabilities: { durability: 'none', placement: 'node', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  open: async (ctx) => new MemoryEngine(ctx),
  // data beyond the limit is not retained
  forecast: ({ limitBytes, prices }, load) =>
    storageForecast(Math.min(retainedBytes(load), load.nodes * limitBytes), prices?.perGbMonth ?? PER_GB_MONTH),
});

export default engine;
