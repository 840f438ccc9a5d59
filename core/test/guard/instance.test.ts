import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  ENGINE_API_VERSION,
  type EngineCapabilities,
  type EngineContext,
  type EngineDefinition,
  noopMetrics,
  type OpenInstanceOptions,
  openInstance,
  StorageError,
  silentLogger,
} from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, it } from 'vitest';
import { ScriptedEngine } from './scripted-engine.ts';

describe('opening an engine instance', () => {
  it('records the incarnation and reopens it', async () => {
    const world = newOptions();
    const engine = new ScriptedEngine();
    await (await openInstance(define(engine), world)).close();
    expect(engine.closes).toBe(1);
    expect((await world.meta.get('instances/hot'))?.revision).toBe(1);
    const again = await openInstance(define(engine), world);
    expect(again).toMatchObject({ name: 'hot', health: { status: 'ok' } });
    expect((await world.meta.get('instances/hot'))?.revision).toBe(1);
  });

  it('rejects a different incarnation under a known name, and closes the engine', async () => {
    const world = newOptions();
    await openInstance(define(new ScriptedEngine()), world);
    const wiped = new ScriptedEngine();
    wiped.incarnation = 'another';
    await expect(openInstance(define(wiped), world)).rejects.toMatchObject({
      code: 'INSTANCE_CHANGED',
      hint: expect.stringContaining('accept-loss'),
    });
    expect(wiped.closes).toBe(1);
  });

  it('rejects a different engine under a known name', async () => {
    const world = newOptions();
    await openInstance(define(new ScriptedEngine()), world);
    await expect(openInstance({ ...define(new ScriptedEngine()), name: 'other' }, world)).rejects.toMatchObject({
      code: 'INSTANCE_CHANGED',
    });
  });

  it('rejects a different engine under a known name even if neither is durable', async () => {
    const world = newOptions();
    await openInstance(define(new ScriptedEngine(), 'none'), world);
    const other = { ...define(new ScriptedEngine(), 'none'), name: 'other' };
    await expect(openInstance(other, world)).rejects.toMatchObject({ code: 'INSTANCE_CHANGED' });
  });

  it('accepts a new incarnation if the engine is not durable', async () => {
    const world = newOptions();
    const first = new ScriptedEngine();
    const second = new ScriptedEngine();
    second.incarnation = 'another';
    await openInstance(define(first, 'none'), world);
    await openInstance(define(second, 'none'), world);
    expect((await world.meta.get('instances/hot'))?.revision).toBe(2);
  });

  it('rejects a damaged row', async () => {
    const world = newOptions();
    await world.meta.commit({ id: 'x', puts: [{ key: 'instances/hot', value: new Uint8Array([1, 2]) }] });
    await expect(openInstance(define(new ScriptedEngine()), world)).rejects.toMatchObject({ code: 'CORRUPT' });
  });

  it.each([ENGINE_API_VERSION + 0.1, 0, 1])('rejects API version %s', async (apiVersion) => {
    const definition = { ...define(new ScriptedEngine()), apiVersion };
    await expect(openInstance(definition, newOptions())).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  });

  it("exposes the engine's health reports", async () => {
    let report = (_: { status: 'full'; detail: string }): void => {};
    const definition: EngineDefinition = {
      ...define(new ScriptedEngine()),
      open: async (ctx) => {
        report = ctx.health;
        return new ScriptedEngine();
      },
    };
    const instance = await openInstance(definition, newOptions());
    const received: string[] = [];
    instance.onHealth(({ status }) => void received.push(status));
    report({ status: 'full', detail: 'the disk' });
    expect(received).toEqual(['full']);
    expect(instance.health).toEqual({ status: 'full', detail: 'the disk' });
  });

  it('gives the engine its own namespace in Meta', async () => {
    const world = newOptions();
    await openInstance(
      {
        ...define(new ScriptedEngine()),
        open: async ({ meta }) => {
          const put = await meta.commit({
            id: '1',
            guards: [{ key: 'k', revision: 0 }],
            puts: [{ key: 'k', value: new Uint8Array([1]) }],
          });
          expect(put.ok).toBe(true);
          expect(await meta.commit({ id: '2', guards: [{ key: 'k', revision: 0 }] })).toMatchObject({
            ok: false,
            key: 'k',
          });
          expect((await meta.get('k'))?.key).toBe('k');
          expect((await meta.list({ prefix: '' })).entries.map(({ key }) => key)).toEqual(['k']);
          const [deleted] = await meta.commitEach([{ id: '3', deletes: ['k'] }]);
          expect(deleted?.ok).toBe(true);
          const abort = new AbortController();
          let received = 0;
          for await (const events of meta.watch({ prefix: '', from: 0, signal: abort.signal })) {
            received++;
            expect(events[0]).toMatchObject({ type: 'put', key: 'k' });
            break;
          }
          expect(received).toBe(1);
          return new ScriptedEngine();
        },
      },
      world,
    );
    expect((await world.meta.list({ prefix: 'engines/' })).entries).toEqual([]);
  });

  it.each([1024 * 1024 - 1, 0, Number.NaN, 2 ** 60])('rejects an engine whose maxBatchBytes is %s', async (bytes) => {
    const definition = define(new ScriptedEngine());
    const capabilities = { ...definition.capabilities, maxBatchBytes: bytes };
    await expect(openInstance({ ...definition, capabilities }, newOptions())).rejects.toMatchObject({
      code: 'NOT_SUPPORTED',
    });
  });

  it('accepts the smallest allowed maxBatchBytes, and exposes the capabilities', async () => {
    const definition = define(new ScriptedEngine());
    const instance = await openInstance(definition, newOptions());
    expect(instance.capabilities).toBe(definition.capabilities);
    expect(instance.definition).toBe(definition);
  });

  it.each([
    ['an error', new Error('no disk'), 'no disk'],
    ['a text', 'no disk', 'no disk'],
  ])('converts %s thrown by open to a typed error', async (_what, thrown, expectedHint) => {
    const open = openInstance({ ...define(new ScriptedEngine()), open: () => Promise.reject(thrown) }, newOptions());
    await expect(open).rejects.toMatchObject({
      code: 'IO_ERROR',
      outcome: 'none',
      cause: thrown,
      hint: expect.stringContaining(expectedHint),
    });
  });

  it('passes a typed error from open through', async () => {
    const thrown = new StorageError('DIRECTORY_LOCKED', 'taken');
    const open = openInstance({ ...define(new ScriptedEngine()), open: () => Promise.reject(thrown) }, newOptions());
    await expect(open).rejects.toBe(thrown);
  });

  it.each(['', undefined, 7])('rejects and closes an engine whose incarnation is %s', async (incarnation) => {
    const nameless = new ScriptedEngine();
    nameless.incarnation = incarnation as string;
    await expect(openInstance(define(nameless), newOptions())).rejects.toMatchObject({ code: 'IO_ERROR' });
    expect(nameless.closes).toBe(1);
  });

  it('rejects an open that returns no engine', async () => {
    const open = openInstance({ ...define(new ScriptedEngine()), open: async () => undefined as never }, newOptions());
    await expect(open).rejects.toMatchObject({ code: 'IO_ERROR' });
  });

  it('reports a changed incarnation even if the engine fails to close', async () => {
    const world = newOptions();
    await openInstance(define(new ScriptedEngine()), world);
    const wiped = new ScriptedEngine();
    wiped.incarnation = 'another';
    wiped.close = () => Promise.reject(new Error('stuck'));
    await expect(openInstance(define(wiped), world)).rejects.toMatchObject({ code: 'INSTANCE_CHANGED' });
  });

  it.each(['{}', '{"use":7,"incarnation":"x"}', '{"use":"scripted"}'])('rejects the row %s', async (json) => {
    const world = newOptions();
    const value = Buffer.concat([Buffer.from([0x52, 0x4d, 1, 0x49]), Buffer.from(json)]);
    await world.meta.commit({ id: 'x', puts: [{ key: 'instances/hot', value }] });
    await expect(openInstance(define(new ScriptedEngine()), world)).rejects.toMatchObject({ code: 'CORRUPT' });
  });

  it('rechecks if another node wrote the row concurrently', async () => {
    for (const [other, expected] of [
      ['scripted-1', 'ok'],
      ['another', 'INSTANCE_CHANGED'],
    ] as const) {
      const world = newOptions();
      const first = new ScriptedEngine();
      first.incarnation = other;
      const { meta } = world;
      let raced = false;
      const racing: OpenInstanceOptions['meta'] = {
        get: (key) => meta.get(key),
        list: (options) => meta.list(options),
        commitEach: (mutations) => meta.commitEach(mutations),
        watch: (options) => meta.watch(options),
        commit: async (mutation) => {
          if (!raced) {
            raced = true;
            await openInstance(define(first), world);
          }
          return await meta.commit(mutation);
        },
      };
      const open = openInstance(define(new ScriptedEngine()), { ...world, meta: racing }).then(
        () => 'ok',
        ({ code }) => code,
      );
      expect(await open).toBe(expected);
    }
  });

  it('logs health status changes immediately, and detail changes at a limited rate', async () => {
    const logged: unknown[] = [];
    const world = newOptions();
    const note = (fields: object): void => void logged.push(fields);
    const logger = { ...silentLogger, info: note, warn: note };
    let ctx: EngineContext | undefined;
    const definition: EngineDefinition = {
      ...define(new ScriptedEngine()),
      open: async (given) => {
        ctx = given;
        return new ScriptedEngine();
      },
    };
    const instance = await openInstance(definition, { ...world, logger: { ...logger, child: () => logger } });
    ctx?.health({ status: 'ok', detail: 'fine' });
    expect(logged).toEqual([]);
    expect(instance.health.detail).toBe('fine');
    ctx?.health({ status: 'failed', detail: 'gone' });
    ctx?.health({ status: 'failed', detail: 'still' });
    expect(logged).toEqual([{ stateOf: 'engine/hot', engine: 'hot', status: 'failed', detail: 'gone' }]);
    await world.clock.advance(10_000);
    expect(logged.splice(0)).toMatchObject([{ detail: 'gone' }, { detail: 'still' }]);
    ctx?.health({ status: 'failed', detail: 'still' });
    await world.clock.advance(10_000);
    for (const detail of ['for another reason', 'for a third, of file-1']) ctx?.health({ status: 'failed', detail });
    expect(logged).toEqual([]);
    await world.clock.advance(10_000);
    expect(logged.splice(0)).toMatchObject([{ detail: 'for a third, of file-1' }]);
    await world.clock.advance(10_000);
    ctx?.health({ status: 'failed', detail: 'for a third, of file-2' });
    await world.clock.advance(10_000);
    expect(logged).toEqual([]);
    ctx?.health({ status: 'ok', detail: '' });
    expect(logged.splice(0)).toEqual([{ stateOf: 'engine/hot', engine: 'hot', status: 'ok', detail: '' }]);
    ctx?.health({ status: 'full', detail: 'a' });
    ctx?.health({ status: 'full', detail: 'b' });
    await instance.close();
    await world.clock.advance(60_000);
    expect(logged).toMatchObject([{ detail: 'a' }]);
    await expect(ctx?.lock('x')).rejects.toThrow('no directories here');
  });

  it('locks real directories by default', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'robust-instance-'));
    try {
      const { lock: _, ...world } = newOptions();
      let held: { release(): Promise<void> } | undefined;
      const definition: EngineDefinition = {
        ...define(new ScriptedEngine()),
        open: async (ctx) => {
          held = await ctx.lock(dir);
          await expect(ctx.lock(dir)).rejects.toMatchObject({ code: 'DIRECTORY_LOCKED' });
          return new ScriptedEngine();
        },
      };
      await openInstance(definition, world);
      await held?.release();
    } finally {
      await rm(dir, { recursive: true });
    }
  });

  it('lists only its own namespace in Meta', async () => {
    const world = newOptions();
    const value = new Uint8Array([1]);
    await world.meta.commit({ id: 'x', puts: ['engines/hot2/a', 'engines/ho/b'].map((key) => ({ key, value })) });
    const definition: EngineDefinition = {
      ...define(new ScriptedEngine()),
      open: async ({ meta }) => {
        expect(await meta.get('a')).toBeUndefined();
        await meta.commit({ id: '1', puts: ['p/a', 'p/b', 'q'].map((key) => ({ key, value })) });
        const keys = async (options: Parameters<typeof meta.list>[0]) =>
          (await meta.list(options)).entries.map(({ key }) => key);
        expect(await keys({ prefix: '' })).toEqual(['p/a', 'p/b', 'q']);
        expect(await keys({ prefix: 'p/', after: 'p/a' })).toEqual(['p/b']);
        return new ScriptedEngine();
      },
    };
    await openInstance(definition, world);
  });
});

function define(engine: ScriptedEngine, durability: EngineCapabilities['durability'] = 'fsync'): EngineDefinition {
  return {
    name: 'scripted',
    apiVersion: ENGINE_API_VERSION,
    version: '1.0.0',
    configSchema: { type: 'object', additionalProperties: false },
    capabilities: { durability, placement: 'node', append: true, maxBatchBytes: 1024 * 1024 },
    open: async () => engine,
  };
}

function newOptions(): OpenInstanceOptions & { readonly clock: VirtualClock } {
  return {
    instance: 'hot',
    dir: '',
    config: {},
    fs: {} as OpenInstanceOptions['fs'], // unused in these tests
    lock: () => Promise.reject(new Error('no directories here')),
    clock: new VirtualClock(),
    random: new SeededRandom(7),
    logger: silentLogger,
    metrics: noopMetrics,
    meta: new MemoryMeta(),
    signal: new AbortController().signal,
  };
}
