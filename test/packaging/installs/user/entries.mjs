// Runs a node as a library and as a test broker, and prints the exports of every `robustmq/NAME`. With --aliases,
// `@robustmq/NAME` must export the same objects.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { nodeConfig, startNode } from 'robustmq';
import { META_PROTO } from 'robustmq/proto';
import { startBroker } from 'robustmq/testing';
import { FREE_PORTS } from './with-node.mjs';

const node = await startNode(await nodeConfig({ data: 'as-a-library', sets: FREE_PORTS }));
assert.equal(node.listeners().length, 3);
await node.stop();
assert.ok(existsSync(META_PROTO));

const broker = await startBroker({ topics: { orders: {} } });
await broker.restart();
assert.deepEqual(await broker.records('orders'), []);
await broker.stop();

const { exports } = createRequire(import.meta.url)('robustmq/package.json');
const names = {};
for (const key of Object.keys(exports).filter((each) => /^\.\/[\w/-]+$/.test(each))) {
  const module = await import(`robustmq/${key.slice(2)}`);
  const entry = key === './testing' ? 'server/testing' : key.slice(2);
  names[entry] = Object.keys(module);
  if (!process.argv.includes('--aliases')) continue;
  const alias = await import(`@robustmq/${entry}`);
  for (const name of names[entry]) assert.equal(alias[name], module[name], `${entry} has two copies of ${name}`);
}
console.log(JSON.stringify(names));
