import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import {
  type EngineContext,
  type EngineDefinition,
  nodeFileSystem,
  noopMetrics,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { MemoryMeta } from '@robustmq/core/testing';
import { call } from './calls.ts';
import type { Client } from './client.ts';
import { KeyValueClient } from './key-value-client.ts';
import { ObjectClient } from './object-client.ts';
import { type Demands, declaredStore } from './ports.ts';

export interface Target {
  readonly config: unknown;
  readonly node: number;
  readonly dir: string;
  /** The prefix of all keys, which separates them from any other data in the store. */
  readonly root: string;
}

/** Opens the author's store without the engine around it. */
export async function connect(definition: EngineDefinition, target: Target): Promise<Client> {
  const store = declaredStore(definition);
  assert.ok(store !== undefined, 'the engine has no `store`');
  await mkdir(target.dir, { recursive: true });
  const ctx = contextOf(target);
  if (store.kind === 'object-store')
    return new ObjectClient(await call('open()', () => store.open(ctx)), target.root, Object(target.config));
  const opened = await call('open()', () => store.open(ctx));
  try {
    return new KeyValueClient(opened, target.root, store.demands?.(opened) ?? defaultDemands(definition));
  } catch (error) {
    await call('close()', () => opened.close());
    throw error;
  }
}

export function contextOf({ config, node, dir }: Target): EngineContext {
  return {
    instance: 'proven',
    node,
    traits: {},
    isGone: async () => false,
    registeredNodes: async () => [],
    dir,
    config,
    currentConfig: () => Object(config),
    fs: nodeFileSystem,
    lock: lockDirectory,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    metrics: noopMetrics,
    meta: new MemoryMeta(),
    health: () => {},
    usage: () => {},
    signal: new AbortController().signal,
  };
}

/** For releases of the library that do not state their demands. */
function defaultDemands({ capabilities: { maxBatchBytes } }: EngineDefinition): Demands {
  return {
    maxKeyBytes: 130,
    maxValueBytes: maxBatchBytes,
    maxBatchChanges: 1536,
    maxBatchBytes: 2 * maxBatchBytes,
    maxRangeEntries: 1024,
    maxRangeBytes: Math.min(8 * maxBatchBytes, 32 * 1024 * 1024),
  };
}
