import { engineConformance, openShardWorld, openWorld, shardConformance } from '@robustmq/conformance';
import type { EngineDefinition } from '@robustmq/core';
import memory from '@robustmq/engine-memory';
import { describe, it } from 'vitest';

const engine = memory as EngineDefinition; // always opened with a matching configuration
const config = { limitBytes: 256 * 1024 * 1024 };
const module = new URL('../src/index.ts', import.meta.url).href; // imported by the child process that crash checks kill

// the full suite runs in `npm test -- conformance`
engineConformance({ describe, it, engine, quick: true, open: () => openWorld(engine, { config, module }) });
shardConformance({ describe, it, engine, quick: true, open: () => openShardWorld(engine, { config, module }) });
