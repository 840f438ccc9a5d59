/**
 * `npm test -- crash-delayed [--rounds N] [--seed S]`: delayed messages on three real servers. In a round each node gets its part of `__later`, is killed with -9,
 * and later stands still, until the others deliver without it.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/testing';
import { ClusterNodes } from '../support/cluster-nodes.ts';
import { seed as defaultSeed } from '../support/seeds.ts';
import { until } from '../support/wait.ts';
import { DELAYED_SETTING, DELAYED_TOPIC, DelayedLoad } from './delayed.ts';

const INTERNAL_SHARDS = 16;

const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '1' },
    seed: { type: 'string', default: String(defaultSeed) },
  },
});
const folder = await mkdtemp(join(tmpdir(), 'robust-crash-delayed-'));
console.log(`seed ${flags.seed}, data and logs in ${folder}`);
const nodes = new ClusterNodes({
  folder,
  sets: ['engines.journal.use=journal', 'defaults.engine=journal', DELAYED_SETTING],
});
process.on('exit', () => void nodes.kill());
let away = 0;
let turn = 0;
/** Of those that are up, the next. */
const any = () => nodes.portsOf(nodes.others(away)[turn++ % nodes.others(away).length] ?? 1);
const ports = { admin: () => any().admin, mqtt: () => any().mqtt, kafka: () => any().kafka };
const load = new DelayedLoad(ports, new SeededRandom(Number(flags.seed)));

await nodes.begin();
await load.begin(new AbortController().signal);
for (let round = 0; round < Number(flags.rounds); round++)
  for (const id of nodes.ids) {
    await without(id, 'kill');
    await nodes.start(id);
    await without(id, 'pause');
    nodes.node(id).resume();
  }
away = 0;
await load.finish();
await nodes.kill();
const clean = load.violations.length === 0;
if (clean) await rm(folder, { recursive: true });
console.log(JSON.stringify({ seed: flags.seed, ...load.counts, found: load.violations, clean }));
process.exit(clean ? 0 : 1);

async function without(id: number, fault: 'kill' | 'pause'): Promise<void> {
  away = 0;
  // who was away owns nothing
  await move(DELAYED_TOPIC, 0, id);
  for (let shard = 0; shard < INTERNAL_SHARDS; shard += 3) await move('__later', shard, id);
  await progress('deliveries');
  console.log(`${new Date().toISOString()} ${fault} node ${id}; ${JSON.stringify(load.counts)}`);
  await nodes.node(id)[fault]();
  away = id;
  await progress(`deliveries without node ${id}`);
}

function move(topic: string, shard: number, to: number): Promise<void> {
  const ask = () => nodes.admin(to, 'POST', 'cluster/move', { topic, shard, to });
  return until(`${topic}/${shard} to go to node ${to}`, () => ask().then(() => true));
}

function progress(what: string): Promise<void> {
  const { delivered, ticks } = load.counts;
  return until(what, () => load.counts.delivered > delivered + 50 && load.counts.ticks > ticks + 1);
}
