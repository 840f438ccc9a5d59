import { closeSync, openSync } from 'node:fs';
import { openWorld } from '@robustmq/conformance';
import type { EngineContext, EngineDefinition, StorageEngine } from '@robustmq/core';
import memory from '@robustmq/engine-memory';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Facts } from '../src/check.ts';
import { isolationChecks } from '../src/checks/isolation.ts';
import { leakChecks } from '../src/checks/leaks.ts';
import { runCheck } from '../src/run-check.ts';
import { type InjectedBugs, tinyFileEngine } from './tiny-file-engine.ts';

const CORRECT_ENGINE = memory as EngineDefinition; // opened with a config that matches its schema
const config = { limitBytes: 256 * 1024 * 1024 };

async function run(id: string, definition: EngineDefinition, effort = 1): Promise<Facts> {
  const check = [...isolationChecks, ...leakChecks].find((one) => one.id === id);
  if (check === undefined) throw new Error(`no ${id}`);
  let facts: Facts = {};
  const open = () => openWorld(definition, { config: definition.name === 'tiny' ? {} : config });
  const onFacts = (more: Facts): void => {
    facts = { ...facts, ...more };
  };
  const ran = await runCheck(check, definition, { kind: 'engine', open }, { onFacts, effort });
  expect(ran).toBe(true);
  return facts;
}

/** The memory engine with hooks on open, create and list. */
function withHooks(hooks: {
  open?(ctx: EngineContext): void;
  create?(ctx: EngineContext): void;
  list?(ids: string[]): string[];
}): EngineDefinition {
  return {
    ...CORRECT_ENGINE,
    open: async (ctx) => {
      hooks.open?.(ctx);
      const engine = await CORRECT_ENGINE.open(ctx);
      const create: StorageEngine['create'] = (id, options) => {
        hooks.create?.(ctx);
        return engine.create(id, options);
      };
      const list: StorageEngine['list'] = async (options) => {
        const ids = await engine.list(options);
        return hooks.list?.(ids) ?? ids;
      };
      return new Proxy(engine, {
        get: (target, name) => {
          if (name === 'create') return create;
          if (name === 'list') return list;
          const own: unknown = Reflect.get(target, name);
          return typeof own === 'function' ? own.bind(target) : own;
        },
      });
    },
  };
}

describe('the isolation and leak checks', () => {
  it.each(['SHARD-250', 'SHARD-133', 'SHARD-134', 'SHARD-135', 'SHARD-136'])(
    '%s passes a correct engine',
    async (id) => {
      await run(id, tinyFileEngine());
    },
  );

  it('report how one of many segments was made to fail', async () => {
    expect(await run('SHARD-250', tinyFileEngine())).toEqual({
      crowdFault: 'I/O errors on the file of one segment, and a failed ingest',
    });
    expect((await run('SHARD-250', CORRECT_ENGINE)).crowdFault).toMatch(/^a failed ingest only: /);
  });

  it('report when there were too few idle segments to detect a descriptor leak', async () => {
    expect(await run('SHARD-251', CORRECT_ENGINE, 1e-9)).toEqual({
      idleSegments: '500, too few to detect one descriptor per segment',
    });
  });

  const timers: NodeJS.Timeout[] = [];
  const buffers: Buffer[] = [];
  const files: number[] = [];
  it.each<[string, string, EngineDefinition]>([
    ['fails all segments when one fails', 'SHARD-250', tinyFileEngine({ failsAllSegments: true })],
    ['has a timer for each segment', 'SHARD-251', withHooks({ create: ({ clock }) => clock.timer(1e6, () => {}) })],
    [
      'has a large buffer for each segment',
      'SHARD-251',
      withHooks({ create: () => buffers.push(Buffer.alloc(50_000)) }),
    ],
    ['leaks a file on each open', 'SHARD-133', withHooks({ open: () => files.push(openSync('/dev/null', 'r')) })],
    ['leaves a timer behind', 'SHARD-134', withHooks({ open: ({ clock }) => clock.timer(1e6, () => {}) })],
    ['keeps the process alive', 'SHARD-134', withHooks({ open: () => timers.push(setInterval(() => {}, 1e6)) })],
    ['leaks a buffer on each open', 'SHARD-135', withHooks({ open: () => buffers.push(Buffer.alloc(3e6)) })],
  ])('catch an engine that %s', { timeout: 60_000 }, async (_, id, definition) => {
    const failure: unknown = await run(id, definition).catch((error: unknown) => error);
    for (const timer of timers.splice(0)) clearInterval(timer);
    for (const file of files.splice(0)) closeSync(file);
    buffers.length = 0;
    expect(failure).toBeInstanceOf(Error);
    expect((failure as Error).message).toContain(`${id} MUST`);
  });

  it('catch an engine that leaves a rejection unhandled', async () => {
    // the test runner would report these rejections as its own errors
    const listeners = process.listeners('unhandledRejection');
    process.removeAllListeners('unhandledRejection');
    onTestFinished(() => {
      for (const listener of listeners) process.on('unhandledRejection', listener);
    });
    const flaws: InjectedBugs = { leavesRejectionUnhandled: true };
    await expect(run('SHARD-136', tinyFileEngine(flaws))).rejects.toThrow('SHARD-136 MUST');
  });
});
