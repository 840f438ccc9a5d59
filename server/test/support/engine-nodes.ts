/** Nodes and commands for the tests of added engine instances. */
import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { startNode } from '@robustmq/server';
import { expect } from 'vitest';
import { command, configIn, inFolder } from './node-fixture.ts';

const FAST = ['storage.maintenanceIntervalMs=50', 'storage.manifestIntervalMs=50', 'storage.deleteGraceMs=0'];

export const instancesOf = (node) => node.status().engines.map(({ instance }) => instance);
export const errorOf = async (node, line) => (await command(line.split(' '), { node })).error;

export async function run(node, line) {
  const { code, out, error } = await command(line.split(' '), { node });
  expect({ line, code, error }).toEqual({ line, code: 0, error: '' });
  return out;
}

/** Calls `body` with functions that start nodes and load their configurations. With `meta`, they form a cluster. */
export function withNodes(meta, body) {
  return inFolder(async (folder) => {
    if (meta !== undefined) await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
    const nodes = [];
    const config = (id, ...sets) =>
      configIn(folder, [...FAST, `node.id=${id}`, `data=./${id}`, 'cluster.port=0', ...sets]);
    const start = async (id, ...sets) => {
      const node = await startNode(await config(id, ...sets), {
        logger: silentLogger,
        ...(meta && { wrapMeta: () => meta }),
      });
      nodes.push(node);
      return node;
    };
    try {
      await body({ start, config, folder });
    } finally {
      for (const node of nodes) await node.stop();
    }
  });
}
