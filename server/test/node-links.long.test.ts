import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { openLinks } from '../src/node/node-links.ts';
import { inFolder } from './node-fixture.ts';

const WORLD = { clock: systemClock, random: systemRandom, logger: silentLogger, metrics: noopMetrics };

test('a recovered copy cannot call the original cluster, but a release that sends no incarnation can', () =>
  inFolder(async (folder) => {
    const [original, recovered] = [join(folder, 'original'), join(folder, 'recovered')];
    for (const file of [original, recovered]) await writeFile(file, `the token in ${file}`);
    const one = await start(1, { tokenFile: original });
    expect(await call(await start(2, { tokenFile: original }), one)).toBe('served');
    expect(await call(await start(2, {}), one)).toBe('served');
    await expect(call(await start(2, { tokenFile: recovered }), one)).rejects.toThrow(
      /incarnation.*Stop the recovered/,
    );
  }));

async function start(id, world, tls?) {
  const links = await openLinks(
    { cluster: { host: '127.0.0.1', port: 0, tls }, node: {} },
    { ...WORLD, node: { id, clusterId: 'c' }, secret: 's', isRunning: () => true, ...world },
  );
  onTestFinished(() => links.close());
  links.nodes.serve('test', async () => Buffer.from('served'));
  return links;
}

async function call(from, to) {
  return Buffer.from(await from.nodes.callAt(to.listener, 'test', [])).toString();
}
