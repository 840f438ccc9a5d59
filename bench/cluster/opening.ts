/**
 * `npm run bench -- opening [--shards 10000] [--in-flight 5] [--bin OTHER/bin/robust-server]`: a client with few
 * partitions in flight on each node writes one record to each shard of a topic on three nodes, as librdkafka does. It
 * compares open shards with new ones, and with the shards after one node's restart.
 */
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { until } from '../../test/support/wait.ts';
import { machineFacts } from '../support/machine.ts';
import { startCluster } from '../support/systems.ts';
import { liveOwners, writeToShards } from './shard-writes.ts';

const MAX_RATIO = 2;

const { values: flags } = parseArgs({
  options: {
    shards: { type: 'string', default: '10000' },
    'in-flight': { type: 'string', default: '5' },
    bin: { type: 'string' },
  },
});
await using stack = new AsyncDisposableStack();
const { path: folder } = stack.use(await mkdtempDisposable(join(tmpdir(), 'robust-bench-')));
console.log(await machineFacts(folder));
const nodes = await startCluster(folder, stack, [], flags.bin);
const target = {
  topic: 'opening',
  shards: Number(flags.shards),
  living: nodes.ids,
  connections: Number(flags['in-flight']),
};

await balance();
await nodes.admin(1, 'POST', 'topics', { name: target.topic, settings: { shards: target.shards } });
const created = await timeWrites();
const open = await timeWrites();
await nodes.stop(3);
await nodes.start(3);
await nodes.allUp();
await balance();
const restarted = await timeWrites();
console.log(`open: ${open.toFixed(1)} s`);
for (const [what, seconds] of Object.entries({ new: created, 'after a restart': restarted })) {
  console.log(`${what}: ${seconds.toFixed(1)} s, ${(seconds / open).toFixed(1)} times as long`);
  if (seconds > MAX_RATIO * open) process.exitCode = 1;
}

async function timeWrites(): Promise<number> {
  await liveOwners(nodes, target);
  const began = performance.now();
  await writeToShards(nodes, target);
  return (performance.now() - began) / 1000;
}

function balance(): Promise<unknown> {
  return until('an even spread', async () => {
    const { moving } = JSON.parse(await nodes.admin(1, 'POST', 'cluster/balance', {}));
    return moving === 0 && (await nodes.status(1)).moving === 0;
  });
}
