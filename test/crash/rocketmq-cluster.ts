/** `npm test -- crash-rocketmq [--rounds N] [--seed S]`: RocketMQ on three real servers. In a round each is killed with -9, until the others acknowledge and deliver without it. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/testing';
import { ClusterNodes } from '../support/cluster-nodes.ts';
import { seed as defaultSeed } from '../support/seeds.ts';
import { until } from '../support/wait.ts';
import { ROCKET_SETTINGS, RocketLoad } from './rocketmq.ts';

const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '1' },
    seed: { type: 'string', default: String(defaultSeed) },
  },
});
const folder = await mkdtemp(join(tmpdir(), 'robust-crash-rocketmq-'));
console.log(`seed ${flags.seed}, data and logs in ${folder}`);
const sets = ['engines.journal.use=journal', 'defaults.engine=journal', ...ROCKET_SETTINGS];
const nodes = new ClusterNodes({ folder, rocketmq: true, sets });
process.on('exit', () => void nodes.kill());
let away = 0;
let turn = 0;
/** Of those that are up, the next. */
const ports = () => nodes.portsOf(nodes.others(away)[turn++ % nodes.others(away).length] ?? 1);
const load = new RocketLoad(ports, new SeededRandom(Number(flags.seed)));

await nodes.begin();
await load.begin(new AbortController().signal);
for (let round = 0; round < Number(flags.rounds); round++)
  for (const id of nodes.ids) {
    await progress('all three');
    console.log(`${new Date().toISOString()} kill node ${id}; ${JSON.stringify(load.counts)}`);
    await nodes.node(id).kill();
    away = id;
    await progress(`the others of node ${id}`);
    await nodes.start(id);
    away = 0;
  }
await load.finish();
await load.readAgain();
await nodes.kill();
const clean = load.violations.length === 0;
if (clean) await rm(folder, { recursive: true });
console.log(JSON.stringify({ seed: flags.seed, ...load.counts, found: load.violations.slice(0, 20), clean }));
process.exit(clean ? 0 : 1);

function progress(who: string): Promise<void> {
  const before = { ...load.counts };
  const hasGrown = () =>
    (['halves', 'checks', 'pulled', 'received'] as const).every((key) => load.counts[key] > before[key] + 20);
  return until(`messages and checks by ${who}`, () => hasGrown() || JSON.stringify(load.counts));
}
