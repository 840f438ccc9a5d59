import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type EngineWorld,
  openServiceShardWorld,
  openServiceWorld,
  type ServiceNamespace,
} from '@robustmq/conformance';
import type { EngineContext, EngineDefinition } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { batch } from '../src/batches.ts';
import { open } from '../src/checks/segments.ts';
import { checks } from '../src/promises.ts';
import { pause } from '../src/resources.ts';
import { runCheck } from '../src/run-check.ts';
import http from './http-engine.ts';
import { fileServer } from './remote-files.ts';

const engine = http as EngineDefinition; // the suite's config is untyped

async function service(before?: Parameters<typeof fileServer>[1]) {
  const server = await fileServer(true, before);
  const root = await mkdtemp(join(tmpdir(), 'robust-service-'));
  onTestFinished(async () => {
    await server.close();
    await rm(root, { recursive: true });
  });
  const options = {
    service: { host: '127.0.0.1', port: server.port },
    settings: ({ host, port, world }: ServiceNamespace) => ({ host, port, dir: join(root, world) }),
  };
  return { server, root, options };
}

async function world(more: { adjust?: (context: AdjustableContext) => AdjustableContext } = {}): Promise<EngineWorld> {
  const opened = await openServiceWorld(engine, { ...(await service()).options, ...more });
  onTestFinished(() => opened.dispose());
  return opened;
}

type AdjustableContext = Omit<EngineContext, 'health' | 'node' | 'usage'>;

test('an engine abandoned by a crash can no longer reach the service or Meta', async () => {
  const metas: EngineContext['meta'][] = [];
  const harness = await world({
    adjust: (context) => {
      metas.push(context.meta);
      // the link also counts the restarted engine's requests, so its idle timer must not fire
      return { ...context, clock: metas.length === 1 ? context.clock : new VirtualClock() };
    },
  });
  const abandoned = harness.engine;
  const writer = await open(abandoned, { id: 'a' });
  await writer.append([batch({ base: 0 })], { base: 0 });
  const appending = writer.append([batch({ base: 1 })], { base: 1 }).catch((error: { code: string }) => error.code);
  await harness.reopen({ crash: true });
  expect(await appending).toMatch(/^(IO_ERROR|WRITER_FAILED)$/);
  const before = harness.link?.requests;
  await expect(open(abandoned, { id: 'b' })).rejects.toMatchObject({ name: 'StorageError' });
  await expect(metas[0]?.get('x')).rejects.toMatchObject({ code: 'META_UNAVAILABLE' });
  expect(await metas[1]?.get('x')).toBeUndefined();
  expect(harness.link?.requests).toBe(before);
  // the restarted engine has the acknowledged append, perhaps the in-flight one, and nothing from after the crash
  const { end } = await harness.engine.recover('a', { epoch: 2 });
  expect([1, 2]).toContain(end);
  expect(await harness.engine.list({ prefix: '', limit: 9 })).toEqual(['a']);
});

test('the link persists across restarts, so a planned fault hits the next start', async () => {
  const harness = await world();
  const { link } = harness;
  if (link === undefined) throw new Error('the harness has no link');
  const before = link.requests;
  expect(before).toBeGreaterThan(0);
  const hits = link.fail(1, { how: 'refuse' });
  await expect(harness.reopen({ crash: false })).rejects.toThrow();
  expect(hits()).toBe(1);
  link.heal();
  await harness.reopen({ crash: false });
  expect(link.requests).toBeGreaterThan(before + 1);
  await open(harness.engine, { id: 'a' });
});

test('each test environment, and each Meta given to workshop.open, has its own storage, which persists across opens', async () => {
  const { options, root } = await service();
  const worlds = [await openServiceWorld(engine, options), await openServiceWorld(engine, options)];
  for (const one of worlds) await open(one.engine, { id: 'a' });
  const [{ workshop } = {}] = worlds;
  if (workshop === undefined) throw new Error('the world has no workshop');
  const [meta, other] = [new MemoryMeta(), new MemoryMeta()];
  const dir = join(root, 'near');
  const list = async (given: MemoryMeta, id?: string): Promise<string[]> => {
    const { instance } = await workshop.open({ dir, meta: given });
    if (id !== undefined) await open(instance.engine, { id });
    const ids = await instance.engine.list({ prefix: '', limit: 9 });
    await instance.close();
    return ids;
  };
  expect([await list(meta, 'b'), await list(other), await list(meta)]).toEqual([['b'], [], ['b']]);
  expect(workshop.configOn(meta)).toEqual(workshop.configOn(meta));
  expect((await readdir(root)).length).toBe(5);
  for (const one of worlds) await one.dispose();
});

test('a lazily resolved address works, but settings that ignore the address are rejected', async () => {
  const { options } = await service();
  const later = await openServiceShardWorld(engine, { ...options, service: async () => options.service });
  expect(await later.shard.offsets()).toMatchObject({ logStart: 0 });
  await later.dispose();
  const { host, port } = options.service;
  const settings = ({ world: name }: ServiceNamespace) => ({ ...options.settings({ host, port, world: name }) });
  await expect(openServiceWorld(engine, { ...options, settings })).rejects.toThrow('the same for every port');
});

test('an engine that bypasses the link is caught, at the latest when its requests should fail', async () => {
  const { options } = await service();
  const check = checks.find(({ id }) => id === 'SHARD-210');
  if (check === undefined) throw new Error('there is no such check');
  const bypassingEngine: EngineDefinition = {
    ...engine,
    open: (ctx) => {
      const config = { ...(ctx.config as object), port: options.service.port };
      return engine.open({ ...ctx, config });
    },
  };
  const stage = { kind: 'engine', open: () => openServiceWorld(bypassingEngine, options) } as const;
  await expect(runCheck(check, bypassingEngine, stage)).rejects.toThrow(
    'no request came through the fault-injecting proxy',
  );
});

test('SHARD-122 passes if the service needs more than a second to write a full window', async () => {
  let largeWrites = 0;
  const { options } = await service(async ({ bytes = '' }) => {
    if (bytes.length > 1024 * 1024 && largeWrites++ === 0) await pause(1200);
  });
  const check = checks.find(({ id }) => id === 'SHARD-122');
  expect(await runCheck(check, engine, { kind: 'engine', open: () => openServiceWorld(engine, options) })).toBe(true);
  expect(largeWrites).toBeGreaterThan(0);
});
