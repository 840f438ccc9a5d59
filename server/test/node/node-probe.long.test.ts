import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { SMALL_CONFIG } from '../../../engines/journal/test/ensemble.ts';
import { freePort } from '../../../test/support/free-port.ts';
import { configIn, inFolder, urlOf, withNode } from '../support/node-fixture.ts';

async function get(url) {
  const response = await fetch(url);
  return [response.status, await response.text()];
}

/** Runs a cluster of one node, whose engine `name` reports a failure. */
async function withBrokenEngine(name, sets, run) {
  const breakEngine = (engine) => {
    const open = async (ctx) => {
      const opened = await engine.definition.open(ctx);
      ctx.health({ status: 'failed', detail: 'broken by the test' });
      return opened;
    };
    return engine.name === name ? { ...engine, definition: { ...engine.definition, open } } : engine;
  };
  const change = (config) => ({ ...config, engines: config.engines.map(breakEngine) });
  const ports = [`meta.port=${await freePort()}`];
  await withNode({ sets: [...ports, ...sets], change, world: { begin: { kind: 'init' } } }, (node) => run(urlOf(node)));
}

test('a broken store fails /readyz but not /readyz/node, which needs no login', () =>
  withBrokenEngine('memory', ['defaults.engine=memory', 'access.anonymous=refused'], async (url) => {
    expect(await get(`${url}/readyz`)).toEqual([503, expect.stringContaining('ENGINE_UNHEALTHY')]);
    expect(await get(`${url}/readyz/node`)).toEqual([200, 'ok\n']);
  }));

test.each([
  [
    ['meta', 'journal'],
    [503, 'not ready\nNODE_IMPAIRED\n'],
  ],
  [
    ['meta', 'journal', 'broker'],
    [200, 'ok\n'],
  ],
])('with a broken journal disk and the roles %j, the answer is %j', async (roles, answer) => {
  const journal = `engines.journal=${JSON.stringify({ use: 'journal', ...SMALL_CONFIG })}`;
  await withBrokenEngine('journal', [journal, `roles=${JSON.stringify(roles)}`], async (url) => {
    expect(await get(`${url}/readyz`)).toEqual([503, expect.stringContaining('broken by the test')]);
    expect(await get(`${url}/readyz/node`)).toEqual(answer);
  });
});

test('a node is not ready while it starts or stops', () =>
  inFolder(async (folder) => {
    const port = await freePort();
    const probe = () => get(`http://127.0.0.1:${port}/readyz/node`);
    const answers = [];
    const config = await configIn(folder, [`admin.port=${port}`]);
    const probeAround = ({ definition, ...engine }) => {
      const open = async (ctx) => {
        answers.push(await probe());
        const opened = await definition.open(ctx);
        const close = opened.close.bind(opened);
        opened.close = async () => {
          answers.push(await probe());
          await close();
        };
        return opened;
      };
      return { ...engine, definition: engine.name === 'memory' ? { ...definition, open } : definition };
    };
    const node = await startNode({ ...config, engines: config.engines.map(probeAround) }, { logger: silentLogger });
    answers.push(await probe());
    await node.stop();
    expect(answers).toEqual([
      [503, 'not ready\nNODE_STARTING\n'],
      [200, 'ok\n'],
      [503, 'not ready\nNODE_DRAINING\n'],
    ]);
  }));
