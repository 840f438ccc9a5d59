import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Facts, openServiceWorld, type ServiceControl, type ServiceNamespace } from '@robustmq/conformance';
import type { EngineDefinition } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { serviceControlFor } from '../src/cli/restart-service.ts';
import { checks } from '../src/promises.ts';
import { runCheck } from '../src/run-check.ts';
import http from './http-engine.ts';
import { fileServer } from './remote-files.ts';

const engine = http as EngineDefinition; // the suite's config is untyped

/** Runs one conformance check on an engine with a remote store, calling `onStart` each time the store restarts. */
async function runWithRestarts(id: string, onStart?: (root: string, days: number) => Promise<void>, setsClock = false) {
  let server = await fileServer();
  const root = await mkdtemp(join(tmpdir(), 'robust-service-'));
  onTestFinished(async () => {
    await server.close();
    await rm(root, { recursive: true });
  });
  const start = async (days: number): Promise<void> => {
    await server.close();
    await onStart?.(root, days);
    server = await fileServer();
  };
  const control: ServiceControl = {
    ...(onStart === undefined ? {} : { restartService: () => start(0) }),
    ...(setsClock ? { restartServiceAhead: start } : {}),
  };
  const check = checks.find((each) => each.id === id);
  if (check === undefined) throw new Error(`there is no ${id}`);
  const facts: Facts[] = [];
  const world = {
    service: () => ({ host: '127.0.0.1', port: server.port }),
    settings: ({ host, port, world: name }: ServiceNamespace) => ({ host, port, dir: join(root, name) }),
    ...control,
  };
  const stage = { kind: 'engine', open: () => openServiceWorld(engine, world) } as const;
  const ran = await runCheck(check, engine, stage, { onFacts: (more) => facts.push(more) });
  return { ran, facts: Object.assign({}, ...facts) as Facts };
}

const keepData = async (): Promise<void> => {};
const deleteAllData = async (root: string): Promise<void> => {
  for (const name of await readdir(root)) await rm(join(root, name), { recursive: true });
};

test('a durable store passes the restart check, even on another port, and a store that loses its data fails it', async () => {
  expect(await runWithRestarts('SHARD-303', keepData)).toEqual({ ran: true, facts: { storeRestart: 'shown' } });
  await expect(runWithRestarts('SHARD-303', deleteAllData)).rejects.toThrow('after a restart of the store');
});

test('the scorecard reports what could not be tested', async () => {
  const { ran, facts } = await runWithRestarts('SHARD-303');
  expect([ran, facts.storeRestart]).toEqual([false, expect.stringMatching(/^not shown: pass --restart-service/)]);
  expect((await runWithRestarts('SHARD-302')).facts.daysPassed).toMatch(/none for its store/);
});

test('a store that expires data by its own clock is caught by a restart with the clock set ahead', async () => {
  expect((await runWithRestarts('SHARD-302', keepData, true)).facts).toEqual({ daysPassed: 400 });
  const expireAfterOneDay = (root: string, days: number): Promise<void> =>
    days > 1 ? deleteAllData(root) : keepData();
  await expect(runWithRestarts('SHARD-302', expireAfterOneDay, true)).rejects.toThrow('400 days later');
  await runWithRestarts('SHARD-303', expireAfterOneDay, true);
});

test('the restart command may leave a background process, reports why it failed, and sets the clock only if it has {days}', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'robust-command-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const { restartService, restartServiceAhead } = serviceControlFor(
    `(sleep 2; echo late) & echo {days} > '${dir}/started'`,
  );
  const from = performance.now();
  await restartService?.();
  await restartServiceAhead?.(7);
  expect(performance.now() - from).toBeLessThan(1900);
  expect(await readFile(join(dir, 'started'), 'utf8')).toBe('7\n');
  expect(serviceControlFor('true').restartServiceAhead).toBeUndefined();
  await expect(serviceControlFor('echo no such server >&2; exit 3').restartService?.()).rejects.toThrow(
    'the command of --restart-service ended with 3: no such server',
  );
});
