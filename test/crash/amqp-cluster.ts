/**
 * `npm test -- crash-amqp [--rounds N] [--seed S]`: AMQP's queues on three real servers. In a round each node gets the queue that is worked on, is killed with -9, and
 * later stands still, until the others confirm and deliver without it.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/testing';
import { ClusterNodes } from '../support/cluster-nodes.ts';
import { seed as defaultSeed } from '../support/seeds.ts';
import { until } from '../support/wait.ts';
import { AMQP_QUEUES, AmqpLoad } from './amqp.ts';

const HEARTBEAT_SECONDS = 4;

const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '1' },
    seed: { type: 'string', default: String(defaultSeed) },
  },
});
const folder = await mkdtemp(join(tmpdir(), 'robust-crash-amqp-'));
console.log(`seed ${flags.seed}, data and logs in ${folder}`);
const nodes = new ClusterNodes({
  folder,
  amqp: true,
  sets: ['engines.journal.use=journal', 'defaults.engine=journal'],
});
process.on('exit', () => void nodes.kill());
let away = 0;
let turn = 0;
/** Of those that are up, the next. */
const port = () => nodes.portsOf(nodes.others(away)[turn++ % nodes.others(away).length] ?? 1).amqp;
const load = new AmqpLoad(port, new SeededRandom(Number(flags.seed)), HEARTBEAT_SECONDS);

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
await progress('all three');
await load.finish();
await nodes.kill();
const clean = load.violations.length === 0;
if (clean) await rm(folder, { recursive: true });
console.log(JSON.stringify({ seed: flags.seed, ...load.counts, found: load.violations.slice(0, 20), clean }));
process.exit(clean ? 0 : 1);

async function without(id: number, fault: 'kill' | 'pause'): Promise<void> {
  away = 0;
  // who was away owns nothing. Dead letters go from one node to another
  for (const [at, topic] of Object.values(AMQP_QUEUES).entries()) await move(topic, ((id + at - 1) % 3) + 1);
  await progress('all three');
  load.caughtUp();
  console.log(`${new Date().toISOString()} ${fault} node ${id}; ${JSON.stringify(load.counts)}`);
  await nodes.node(id)[fault]();
  if (fault === 'pause') load.paused(nodes.portsOf(id).amqp);
  away = id;
  await progress(`the others of node ${id}`);
}

function move(topic: string, to: number): Promise<void> {
  const ask = () => nodes.admin(to, 'POST', 'cluster/move', { topic, shard: 0, to });
  return until(`${topic} to go to node ${to}`, () => ask().then(() => true));
}

function progress(who: string): Promise<void> {
  const { confirmed, letters } = load.counts;
  const hasGrown = () => load.counts.confirmed > confirmed + 100 && load.counts.letters > letters + 20;
  return until(`confirms and dead letters by ${who}`, () => hasGrown() || JSON.stringify(load.counts));
}
