import { engineConformance, openShardWorld, openWorld, shardConformance } from '@robustmq/conformance';
import type { EngineDefinition } from '@robustmq/core';
import { describe, it } from 'vitest';
import localFile from '../src/index.ts';

const engine = localFile as EngineDefinition; // always opened with a matching configuration
const module = new URL('../src/index.ts', import.meta.url).href; // imported by the child process that crash checks kill

// the full suite runs in `npm test -- conformance`, which CI uses, and in `npm test -- coverage`
const quick = process.env.ROBUST_CONFORMANCE_WHOLE === undefined;
engineConformance({ describe, it, engine, quick, open: () => openWorld(engine, { config: {}, module }) });
shardConformance({ describe, it, engine, quick, open: () => openShardWorld(engine, { config: {}, module }) });
