// Runs third-party programs concurrently against three nodes: npm test -- applications [--only REGEXP] [--rounds N]
// [--messages N]

import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Clients } from '../../support/clients.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { until } from '../../support/wait.ts';
import { balancer } from './balancer.ts';
import { leaveDataToExpire, QUIET_MS, shortSettings } from './expiry.ts';
import { Flow, STEP_MS } from './flow.ts';
import { LIBRARIES } from './libraries.ts';
import { PROGRAMS } from './programs.ts';
import type { Site } from './route.ts';
import { Upkeep } from './upkeep.ts';

const FOLDER = join(import.meta.dirname, '../../../.cache/applications');
/** A round's messages are divided into equal shares: three for the rolling restart, and one for each other event. */
const SHARES_PER_ROUND = 7;
const STEPS_PER_SHARE = 3;
const MAX_PORTION = 2500;
/**
 * Allows many messages in flight, so that a busy machine's latency does not limit throughput. mosquitto_pub keeps only
 * 20 messages in flight unless the broker announces a maximum.
 */
const LARGE_INFLIGHT_SETTINGS = ['brokers.mqtt.maxInflight=1000', 'brokers.mqtt.receiveMaximum=20000'];
/** Generous, because a node starts while all the programs are running. */
const START_TIMEOUT_MS = 240_000;

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    rounds: { type: 'string' },
    messages: { type: 'string', default: '0' },
  },
});
const messages = Number(values.messages);
const rounds = Number(values.rounds ?? (messages > 0 ? 3 : 1));
if (!Number.isInteger(messages) || messages < 0) throw new Error('--messages takes a whole number, such as 86400');
if (!Number.isInteger(rounds) || rounds < 1) throw new Error('--rounds takes a whole number of at least 1');
const share = Math.ceil(messages / rounds / SHARES_PER_ROUND);
/** Data is kept longer under load, because programs then fall further behind. */
const keepMs = messages > 0 ? 240_000 : 100_000;
/** Internal segments should roll a few dozen times, not thousands, because a new owner reads them sequentially. */
const internalSegmentBytes = Math.max(16 * 1024, 10 * messages);
const chosen = Object.entries({ ...LIBRARIES, ...PROGRAMS }).filter(([name]) => new RegExp(values.only).test(name));
if (chosen.length === 0) throw new Error(`no program's name matches ${values.only}`);

rmSync(FOLDER, { recursive: true, force: true });
mkdirSync(FOLDER, { recursive: true });
const nodes = new ClusterNodes({
  folder: FOLDER,
  startMs: START_TIMEOUT_MS,
  sets: [...shortSettings(keepMs), ...LARGE_INFLIGHT_SETTINGS, 'defaults.shards=2'],
});
const kafka = `127.0.0.1:${await balancer(() => nodes.port('kafka'))}`;
const mqttPort = await balancer(() => nodes.port('mqtt'));
const upkeep = new Upkeep(nodes);
const flows: Flow[] = [];
/** Flows that are no longer waited for, so that the others can finish the test. */
const stuck = new Set<Flow>();

const stopped = new Promise((_, reject) => process.once('SIGTERM', reject).once('SIGINT', reject));
await Promise.race([soak(), stopped]).catch(fail);
console.table(Object.fromEntries(flows.map(({ name, summary }) => [name, summary])));
await upkeep.print().catch(fail);
for (const { name, tally } of flows) for (const violation of tally.violations) fail(`${name}: ${violation}`);
await Promise.allSettled(flows.map((flow) => flow.end()));
await nodes.kill();
console.log(`${Math.round(process.uptime())} s. The logs of programs and nodes are in ${FOLDER}`);
process.exit();

async function soak(): Promise<void> {
  await nodes.begin();
  const expired = await leaveDataToExpire(siteOf('abandoned'), keepMs);
  upkeep.recordMemory('before the programs');
  await runEvent(
    'the start of the programs',
    async () => {
      for (const [name, route] of chosen) {
        const site = siteOf(name);
        flows.push(new Flow(name, await route(site), join(site.folder, 'log')));
      }
    },
    0,
  );
  await upkeep.shrinkInternalSegments(internalSegmentBytes);
  upkeep.recordMemory('after the programs started');
  for (let done = 1; done <= rounds; done++) {
    await round();
    upkeep.recordMemory(`after round ${done}`);
  }
  for (const flow of flows) flow.isSending = false;
  await expired().catch(fail);
  // Wait for stuck flows too, so that late messages do not count as lost.
  stuck.clear();
  await waitForAllFlows(
    'the last messages',
    ({ tally }) => tally.outstanding === 0 && tally.withUnknownLane.length === 0,
  );
}

async function round(): Promise<void> {
  await runEvent(
    'a rolling restart',
    async () => {
      for (const id of nodes.ids) {
        await new Clients(nodes.portsOf(id)).robust('cluster', 'drain', `${id}`);
        await upkeep.collectCounters(id);
        await nodes.stop(id);
        await nodes.start(id);
      }
    },
    3,
  );
  const victim = await nodes.leader();
  await runEvent(`kill -9 of node ${victim}`, async () => {
    await upkeep.collectCounters(victim);
    await nodes.node(victim).kill();
  });
  await runEvent("the node's restart, and an idle period", async () => {
    for (const flow of flows) flow.isSending = false;
    await Promise.all([nodes.start(victim), sleep(QUIET_MS)]);
    for (const flow of flows) flow.isSending = true;
  });
  await runEvent('a second member in each group', async () => {
    for (const flow of flows) flow.wantsMember = true;
  });
  await runEvent('a restart of the programs', async () => {
    for (const flow of flows) flow.wantsRestart = true;
  });
}

/**
 * Runs an event, such as a restart, while each program carries `shares` shares of the round's messages. Afterwards each
 * program must continue without intervention.
 */
async function runEvent(what: string, event: () => Promise<void>, shares = 1): Promise<void> {
  for (const flow of flows) {
    flow.goal += shares * share;
    flow.portion = Math.min(MAX_PORTION, Math.ceil(share / STEPS_PER_SHARE)) || 1;
  }
  // Wait one step, so that portions are in flight when the event happens.
  if (share > 0) await sleep(STEP_MS);
  console.log(new Date().toISOString(), what);
  await event();
  const time = performance.now();
  await waitForAllFlows(`messages after ${what}`, (flow) => flow.worksSince(time));
}

/** Waits without a deadline, unless a flow stops making progress. */
async function waitForAllFlows(what: string, isDone: (flow: Flow) => boolean): Promise<void> {
  const late = () => flows.filter((flow) => !stuck.has(flow) && !isDone(flow));
  while (late().length > 0) {
    const arrivedBefore = new Map(late().map((flow) => [flow, flow.tally.arrived]));
    if (share > 0)
      console.log(
        `  waiting for ${arrivedBefore.size} flows, the slowest at ${Math.min(...arrivedBefore.values())} messages`,
      );
    // Require a whole portion of progress, because single messages keep arriving even after earlier ones were lost.
    const stalled = () => late().filter((flow) => flow.tally.arrived < (arrivedBefore.get(flow) ?? 0) + flow.portion);
    await until(what, () => stalled().length === 0 || `${stalled().map(({ name }) => name)}`).catch(fail);
    for (const flow of stalled()) stuck.add(flow);
  }
}

function siteOf(name: string): Site {
  const id = name.replace('@', '').replace(/\W/g, '-');
  const folder = join(FOLDER, id);
  mkdirSync(folder);
  const create = async (...topics: string[]): Promise<void> => {
    for (const topic of topics) await nodes.admin(1, 'POST', 'topics', { name: topic });
  };
  return { id, folder, kafka, mqttPort, create };
}

function fail(why: unknown): void {
  console.error('FAILED', why);
  process.exitCode = 1;
}
