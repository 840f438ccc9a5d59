import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { EngineContext } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import { expect, test } from 'vitest';
import { withThreadKiller } from '../../../test/support/end-thread.ts';
import { freePorts } from '../../../test/support/free-port.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { inFolder, urlOf, withNode } from '../support/node-fixture.ts';

test('/livez fails only for an engine that needs a restart, and the status and a metric name it', () => {
  const contexts: EngineContext[] = [];
  const change = (config: Config): Config => ({
    ...config,
    engines: config.engines.map(({ definition, ...engine }) => {
      const open = (ctx: EngineContext) => {
        contexts.push(ctx);
        return definition.open(ctx);
      };
      return { ...engine, definition: { ...definition, open } };
    }),
  });
  return withNode({ change }, async (node) => {
    const [{ health, instance }] = contexts;
    const get = (path: string) =>
      fetch(`${urlOf(node)}${path}`).then(async (answer) => `${answer.status} ${await answer.text()}`);
    for (const status of ['full', 'failed'] as const) {
      health({ status, detail: 'a cause outside the process' });
      expect(await get('/livez')).toBe('200 ok\n');
    }
    expect(await get('/metrics')).toContain('robust_restart_needed{part="engine"} 0');

    health({ status: 'failed', detail: 'its thread has ended', needsRestart: true });
    expect(await get('/livez')).toBe('503 needs a restart\nNODE_FAILED engine\n');
    expect(await get('/readyz/node')).toBe('503 not ready\nNODE_FAILED\n');
    expect(await get('/readyz')).toContain(`NODE_FAILED engine: ${instance}: its thread has ended`);
    expect(await get('/metrics')).toContain('robust_restart_needed{part="engine"} 1');
  });
});

test.each([
  ['robustmq-wal', 'The thread of the write-ahead log has ended', []],
  ['robustmq-meta', 'the thread of Meta has ended', ['--cluster', 'init']],
])(
  'a node whose thread %s ends logs the reason and exits with code 70',
  (thread, reason, flags) =>
    inFolder(async (folder) => {
      const [meta, cluster] = await freePorts(2);
      const options = { data: join(folder, 'data'), flags, sets: [`meta.port=${meta}`, `cluster.port=${cluster}`] };
      const logFile = join(folder, 'log');
      const server = withThreadKiller(thread, () => new ServerProcess({ ...options, logFile }));
      try {
        await server.ready();
        process.kill(server.pid, 'SIGUSR2');
        await expect.poll(() => server.running, { timeout: 60_000 }).toBe(false);
        expect(await server.stop()).toBe(70);
        expect(await readFile(logFile, 'utf8')).toMatch(new RegExp(`this node needs a restart.*${reason}`));
      } finally {
        await server.kill();
      }
    }),
  120_000,
);
