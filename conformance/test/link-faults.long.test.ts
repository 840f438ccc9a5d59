import { type EngineHarness, openWorld } from '@robustmq/conformance';
import type { EngineDefinition } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import type { Facts } from '../src/check.ts';
import { ioFaultChecks } from '../src/checks/io-faults.ts';
import { flakyProxy } from '../src/faults-net/flaky-proxy.ts';
import { runCheck } from '../src/run-check.ts';
import { fileServer, remoteFiles } from './remote-files.ts';
import { tinyFileEngine } from './tiny-file-engine.ts';

/** A harness for an engine with remote storage, as its author would write it. */
async function openRemoteHarness(definition: EngineDefinition): Promise<EngineHarness> {
  const service = await fileServer();
  const proxy = await flakyProxy({ port: service.port });
  const { host, port } = proxy;
  const lock = async () => ({ release: async () => {} });
  const world = await openWorld(definition, {
    config: {},
    adjust: (context) => ({ ...context, fs: remoteFiles({ host, port, dir: context.dir }), lock }),
  });
  onTestFinished(async () => {
    await proxy.close();
    await service.close();
  });
  return {
    get engine() {
      return world.engine;
    },
    canCrash: false,
    link: proxy,
    reopen: (options) => world.reopen(options),
    dispose: () => world.dispose(),
  };
}

async function run(id: string, definition: EngineDefinition, effort = 1): Promise<Facts> {
  const check = ioFaultChecks.find((one) => one.id === id);
  if (check === undefined) throw new Error(`no ${id}`);
  let facts: Facts = {};
  const onFacts = (more: Facts): void => {
    facts = { ...facts, ...more };
  };
  const ran = await runCheck(
    check,
    definition,
    { kind: 'engine', open: () => openRemoteHarness(definition) },
    { onFacts, effort },
  );
  expect(ran).toBe(true);
  return facts;
}

test('a remote engine passes when each of its requests in turn is executed but its reply is lost', {
  timeout: 60_000,
}, async () => {
  // enough time to try all requests, even on a busy machine
  const { faultSteps } = await run('SHARD-210', tinyFileEngine(), 5);
  if (typeof faultSteps !== 'object') throw new Error('no requests were counted');
  expect(faultSteps.tried).toBeGreaterThan(30);
  // two runs may differ by a request or two
  expect(faultSteps.tried).toBeGreaterThanOrEqual(0.9 * faultSteps.of);
});

test('with too little time only some requests are failed, and the scorecard reports the total', async () => {
  const { faultSteps } = await run('SHARD-210', tinyFileEngine(), 1e-9);
  if (typeof faultSteps !== 'object') throw new Error('no requests were counted');
  expect(faultSteps.tried).toBe(1);
  expect(faultSteps.of).toBeGreaterThan(30);
});

test('a remote engine that treats a lost reply as not applied is caught', async () => {
  await expect(run('SHARD-210', tinyFileEngine({ reportsFailureAsNotApplied: true }))).rejects.toThrow(
    'which failed with outcome none',
  );
});

test('each request after a restart is refused once, and acknowledged data survives', async () => {
  const { failedReads } = await run('SHARD-287', tinyFileEngine());
  if (typeof failedReads !== 'object') throw new Error('no requests were counted');
  expect(failedReads.tried).toBeGreaterThan(3);
  await expect(run('SHARD-287', tinyFileEngine({ treatsFailedReadAsEof: true }))).rejects.toThrow('SHARD-287 MUST');
});

test('with slow replies, order and visibility hold and nothing is acknowledged before its reply', async () => {
  await run('SHARD-215', tinyFileEngine());
  await run('SHARD-216', tinyFileEngine());
  await expect(run('SHARD-215', tinyFileEngine({ commitsOutOfOrder: true }))).rejects.toThrow('SHARD-215 MUST');
});
