import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { conformance, openServiceWorld, openWorld, settingsOf } from '@robustmq/conformance';
import { defineObjectEngine } from '@robustmq/engine-objects';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { serviceControlFor } from '../../src/cli/restart-service.ts';
import { runScorecard } from '../../src/scorecard.ts';
import httpStore, { objectService } from './http-store.ts';
import keyValue from './key-value.ts';
import { storeEngine } from './store-engine.ts';

let path: string;
let service: Awaited<ReturnType<typeof objectService>>;
beforeEach(async () => {
  path = await mkdtemp(join(tmpdir(), 'robust-stores-'));
  service = await objectService();
});
afterEach(() => {
  service.close();
  return rm(path, { recursive: true });
});

async function resultOf(engine, id: string, open): Promise<string> {
  const { failed, notTested, passed } = await runScorecard(
    engine,
    { kind: 'engine', open },
    { only: [id], effort: 0.2 },
  );
  return failed[0]?.error.cause.message ?? (passed.length > 0 ? 'passed' : `not tested: ${notTested[0]?.reason}`);
}

async function onDisk(id: string, bug: string): Promise<string> {
  const file = { KV: './key-value.ts', OBJECT: './object-store.ts', SHARD: '../own-files-engine.ts' }[id.split('-')[0]];
  const module = new URL(file, import.meta.url).href;
  const engine = (await import(module)).default;
  const withoutEngine = 'store' in engine;
  const config = settingsOf(engine, withoutEngine ? { path, bug } : { bug });
  return await resultOf(engine, id, () => openWorld(engine, { config, module, withoutEngine }));
}

function overHttp(id: string, bug: string, options = {}, engine = httpStore): Promise<string> {
  return resultOf(engine, id, () =>
    openServiceWorld(engine, {
      service: { host: '127.0.0.1', port: service.port },
      settings: ({ host, port }) => ({ address: `${host}:${port}`, path, bug }),
      withoutEngine: engine.store !== undefined,
      ...options,
    }),
  );
}

describe('the faults of a service', { timeout: 180_000 }, () => {
  it.each([
    ['retries', /^passed/],
    ['ignores 503 for PUT', /put\(\) of \d+ bytes resolved when request 1 of 1 got HTTP 503/],
    ['ignores 429 for DELETE', /delete\(\) resolved when .* HTTP 429/],
    ['ignores 500 for GET', /get\(\) returned partial or wrong data when .* HTTP 500/],
    ['takes 403 for missing', /HTTP 403/],
    ['gives up silently', /resolved when .* and all after it got HTTP 503/],
    ['accepts half a body', /get\(\) returned partial .* truncated body/],
    ['ignores a failed second page', /list\(\) ended after 1000 of 1025 objects when request 2 of 2/],
  ])('judge a store that %s', async (bug, result) => {
    expect(await overHttp('OBJECT-015', bug)).toMatch(result);
  });

  it.each([
    ['is correct', /^passed/],
    ['gives up silently', /HTTP \d+/],
  ])('judge a whole engine that %s', async (bug, result) => {
    const properties = { ...httpStore.configSchema.properties, flushIntervalMs: { default: 5 } };
    const options = { name: 'http', version: '1.0.0', durability: 'object-store', configSchema: { properties } };
    const engine = { ...defineObjectEngine({ ...options, open: httpStore.store.open }), store: undefined };
    expect(await overHttp('SHARD-313', bug, {}, engine)).toMatch(result);
  });

  it('are not tested if the store bypasses the proxy', async () => {
    for (const id of ['KV-014', 'KV-015'])
      expect(await overHttp(id, '', {}, keyValue)).toMatch(/^not tested: no request came/);
  });

  it('include no error replies in another protocol', async () => {
    const echo = createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(0, '127.0.0.1');
    onTestFinished(() => void echo.close());
    await once(echo, 'listening');
    const engine = storeEngine('key-value', (config) => {
      const store = keyValue.store.open({ config });
      const socket = connect(Number(config.address.split(':')[1]), '127.0.0.1');
      const batch = (...args) => {
        socket.write('PING\r\n');
        return once(socket, 'data').then(() => store.batch(...args));
      };
      return { ...store, batch, close: () => socket.destroy() };
    });
    const options = { service: { host: '127.0.0.1', port: echo.address().port } };
    expect(await overHttp('KV-015', '', options, engine)).toMatch(/^not tested: error replies need HTTP/);
  });

  it('include a restart, if there is a command for it', async () => {
    expect(await overHttp('OBJECT-016', '')).toMatch(/^not tested: .*--restart-service/);
    expect(await overHttp('OBJECT-016', '', { restartService: async () => {} })).toBe('passed');
    const idle = serviceControlFor('true', { host: '127.0.0.1', port: service.port });
    expect(await overHttp('OBJECT-016', '', idle)).toMatch(/^not tested: .*stayed open/);
    const restartService = async () => service.objects.clear();
    expect(await overHttp('OBJECT-016', '', { restartService })).toMatch(/after a restart .* found no data/);
  });
});

describe('the faults of a disk', { timeout: 180_000 }, () => {
  const lacksTool = /^not tested: .*(install strace|install prlimit|ptrace)/;

  it.each([
    ['KV-017', 'ignores short writes', /resolved while a file size limit/],
    ['KV-017', 'stops at a torn entry', /resolved after an earlier write had failed/],
    ['KV-017', 'stops at an entry torn by a crash', /resolved after a crash had torn a write/],
    ['KV-017', 'splits large batches', /batch\(\) is not atomic/],
    ['KV-018', 'never syncs', /resolved before its data in .*log was synced/],
    ['KV-019', 'repeats a failed sync', /resolved although its sync failed/],
    ['KV-019', 'starts empty after a read error', /after open\(\) had ignored a read/],
    ['KV-019', 'deletes apart', /not atomic.*with puts and a deletion/],
    ['KV-019', 'is correct', /^passed/],
    ['KV-020', 'skips long entries at its start', /after kill -9 range\(\) found no data/],
    ['KV-021', 'truncates keys', /confused long keys/],
    ['KV-021', 'declares limits', /^passed/],
    ['OBJECT-018', 'never syncs its directory', /before the new name .* was synced/],
    ['OBJECT-019', 'takes any error for missing', /get\(\) returned no data when reading/],
    ['OBJECT-018', 'syncs only when new', /resolved before its data/],
    ['OBJECT-018', 'syncs only small objects', /resolved before its data/],
    ['OBJECT-019', 'ignores a failed rename', /put\(\) .* resolved while renaming/],
    ['OBJECT-019', 'ignores a failed deletion', /delete\(\) resolved while deleting/],
    ['OBJECT-019', 'ignores a failed directory sync', /sync of its directory failed/],
    ['OBJECT-019', 'is correct', /^passed/],
    ['SHARD-314', 'ignores failed writes', /file size limit|failed writes/],
    ['SHARD-315', 'never syncs', /resolved before its data/],
    ['SHARD-315', 'is correct', /^passed/],
  ])('%s judges storage that %s', async (id, bug, result) => {
    const found = await onDisk(id, bug);
    if (!lacksTool.test(found)) expect(found).toMatch(result);
  });

  it.each(['KV-017', 'KV-018', 'KV-019'])('%s is not tested without its tool', async (id) => {
    vi.stubEnv('PATH', path);
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(await onDisk(id, '')).toMatch(lacksTool);
  });
});

it('skips a check that was not tested in a test runner, with the reason', async () => {
  const tests = new Map();
  const define = (name, test) => tests.set(name.split(' ')[0], test);
  conformance({ engine: keyValue, settings: { path }, describe: (_, body) => body(), it: define });
  const skip = vi.fn();
  await tests.get('KV-018')({ skip });
  expect(skip).toHaveBeenCalledWith(expect.stringMatching(/^KV-018 not tested: .*`module`/));
});
