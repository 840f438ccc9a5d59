/**
 * `npm test -- crash-cluster [--only LOAD] [--rounds N] [--seed S]` runs four loads together on three real servers. In
 * each round every node is killed with -9 once and paused once, each time until all loads make progress without it.
 */
import { FaultRunner, faultFlags } from '../../../support/fault-runner.ts';
import { DELAYED_SETTING } from '../delayed.ts';
import { ROCKET_SETTINGS } from '../rocketmq.ts';
import { MAPPING } from '../transactions/other-readers.ts';
import { amqp } from './amqp.ts';
import { delayed } from './delayed.ts';
import type { ClusterLoad } from './load.ts';
import { rocketmq } from './rocketmq.ts';
import { transactions } from './transactions.ts';

const LOADS = { transactions, amqp, rocketmq, delayed };

const { only } = faultFlags();
const chosen = Object.entries(LOADS).filter(([name]) => (only ?? name) === name);
if (chosen.length === 0) throw new Error(`--only takes one of ${Object.keys(LOADS).join(', ')}`);

const runner = await FaultRunner.start('crash-cluster', {
  amqp: true,
  rocketmq: true,
  sets: [
    `brokers.mqtt.mappings=[${MAPPING}]`,
    'storage.deleteGraceMs=1000',
    'storage.maintenanceIntervalMs=500',
    DELAYED_SETTING,
    ...ROCKET_SETTINGS,
  ],
});
const loads: ClusterLoad[] = [];
for (const [, start] of chosen) loads.push(await start(runner));
const counts = () => Object.fromEntries(chosen.map(([name], at) => [name, loads[at].counts()]));

await Promise.race([
  ...loads.flatMap(({ failure }) => failure ?? []),
  runner.run({
    faults: ['kill', 'pause'],
    counts,
    before: async (id) => void (await Promise.all(loads.map((load) => load.before(id)))),
    during: async (id, fault) => void (await Promise.all(loads.map((load) => load.during(id, fault)))),
  }),
]);
const violations = await Promise.all(loads.map((load) => load.finish()));
await runner.finish(counts(), violations.flat());
