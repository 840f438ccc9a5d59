/** The promises of docs/decisions/115-changed-mappings.md, while nodes with different mappings come and go. */
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { cases, seed } from '../../../../test/support/seeds.ts';
import { isSame, rulesOf, topicsOf } from '../../src/mqtt/mapping/period-rows.ts';
import { hasMqttName } from '../../src/mqtt/mapping/rule-set.ts';
import { fromRecord, toRecord } from '../../src/mqtt/message/record.ts';
import { SimulatedCluster } from './simulated-cluster.ts';

const NAME = 'sensors/kitchen';
const mapped = (topic, more) => ({ catchAll: 'mqtt', rules: [{ match: 'sensors/#', topic, ...more }] });
const [UNMAPPED, MAPPED] = [{ catchAll: 'mqtt', rules: [] }, mapped('sensors')];
/** The template would give a record of `MAPPED` another name. */
const CONFIGURATIONS = [UNMAPPED, MAPPED, mapped('sensors', { template: 'sensors/{key}' }), mapped('readings')];
const EVENTS = 1500;

test('records keep their names while nodes start, stop, crash and conflict', { timeout: 300_000 }, async () => {
  const totals = { conflicts: 0, ended: 0, deleted: 0, published: 0 };
  for (let run = 0; run < cases(400); run++)
    await simulate(new SeededRandom(seed * 1000 + run), totals).catch((cause) => {
      throw new Error(`run ${run} of seed ${seed}: ${cause.message}`, { cause });
    });
  for (const [what, count] of Object.entries(totals)) expect(count, what).toBeGreaterThan(100);
});

test('a node that hears late that a change was taken back names new records correctly', async () => {
  await simulate(new SeededRandom(474_571_346_172), { conflicts: 0, ended: 0, deleted: 0, published: 0 });
});

test('a failure that lasts is logged as a warning after a minute, and then every hour', async () => {
  const cluster = new SimulatedCluster([1]);
  const first = cluster.start(1, MAPPED);
  await cluster.round();
  cluster.topic('sensors');
  cluster.stop(first);
  cluster.fails = (kind) => kind === 'alter';
  cluster.start(1, UNMAPPED);
  const warned = [];
  for (let round = 0; round < 130; round++) {
    await cluster.round();
    warned.push(...cluster.warnings.splice(0).map(({ step, period }) => `round ${round}: ${step} ${period}`));
  }
  expect(warned).toEqual(['round 2: unname 1', 'round 122: unname 1']);
});

async function simulate(random, totals) {
  const chance = (probability) => random.next() < probability;
  const below = (count) => Math.floor(random.next() * count);
  const pick = (items) => items[below(items.length)];
  const cluster = new SimulatedCluster([1, 2, 3].slice(0, 1 + below(3)));
  const violations = [];
  cluster.onCommit = (number, before, after) => {
    if (after === undefined) totals.deleted++;
    else if (after.ends !== undefined) totals.ended++;
    violations.push(...violationsOfCommit(cluster, before, after).map((what) => `period ${number}: ${what}`));
  };
  // an announcement that is lost leaves a node behind until its watch catches up, so calls do not fail here
  const failureRate = pick([0, 0.02, 0.1]);
  cluster.fails = (kind) => kind !== 'call' && chance(kind === 'alter' ? 4 * failureRate : failureRate);
  const restartRate = pick([0.01, 0.03, 0.1]);
  let wanted = pick(CONFIGURATIONS);

  for (let event = 0; event < EVENTS; event++) {
    const id = pick(cluster.ids);
    const node = cluster.nodes.get(id);
    if (chance(0.01)) wanted = pick(CONFIGURATIONS);
    if (chance(0.003)) trim(cluster);
    if (node === undefined) {
      if (chance(0.3)) cluster.start(id, chance(0.8) ? wanted : pick(CONFIGURATIONS));
    } else if (chance(node.isRunning ? restartRate : restartRate / 5)) {
      if (node.isRunning && chance(0.5)) cluster.stop(node);
      else cluster.crash(node);
    } else if (node.isRunning && chance(0.1)) {
      publish(cluster, node);
      violations.push(...violationsOfState(cluster, 1));
      totals.published++;
    } else if (chance(0.1)) cluster.tick(node);
    // the oldest events are the least likely, so some are delayed for long
    const { length } = cluster.pending;
    if (length > 0) await cluster.deliver(Math.max(below(length), below(length)));
    if (event % 50 === 0) violations.push(...violationsOfState(cluster));
    if (violations.length > 0) throw new Error(`event ${event}: ${violations[0]}`);
  }

  cluster.fails = () => false;
  await cluster.round();
  for (const node of [...cluster.nodes.values()]) if (!isSame(node.mapping, wanted)) cluster.crash(node);
  for (const id of cluster.ids) if (!cluster.nodes.has(id)) cluster.start(id, wanted);
  for (let round = 0; round < 3; round++) await cluster.round();
  expect(cluster.ids.filter((id) => !cluster.nodes.get(id).isRunning)).toEqual([]);
  expect([...violations, ...violationsOfState(cluster)]).toEqual([]);
  const open = [...cluster.rows].sort(([a], [b]) => a - b).map(([, row]) => row.ends === undefined);
  expect(open.indexOf(true), 'only the last period is open once all nodes agree').toBe(open.length - 1);
  trim(cluster);
  await cluster.round();
  expect([...cluster.rows.values()].map(rulesOf), 'a period goes with its records').toEqual([rulesOf(wanted)]);
  for (const { mapping } of cluster.nodes.values()) expect(mapping.hasChanged).toBe(false);
  totals.conflicts += cluster.conflicts;
}

function publish(cluster, { mapping }) {
  const destination = mapping.destination(NAME, () => false);
  const message = { topic: NAME, payload: new Uint8Array(), qos: 1, retain: false, timestamp: 0, properties: {} };
  cluster.topic(destination.topic).records.push({ record: toRecord(message, destination), rules: rulesOf(mapping) });
}

function trim({ topics }) {
  for (const topic of topics.values()) topic.logStart = topic.records.length;
}

/** Checks the newest `count` records of each topic. */
function* violationsOfState({ nodes, topics, rows }, count = Infinity) {
  const running = [...nodes.values()].filter(({ isRunning }) => isRunning);
  const periods = [...rows.values()];
  for (const { id, mapping } of running)
    if (!periods.some((row) => row.ends === undefined && row.starts !== undefined && isSame(row, mapping)))
      yield `node ${id} runs without an open period that has started`;
  for (const topic of topics.values())
    for (let offset = Math.max(topic.logStart, topic.records.length - count); offset < topic.records.length; offset++) {
      const { record, rules } = topic.records[offset];
      const covers = ({ starts, ends }) =>
        offset >= (starts?.[topic.id]?.[0] ?? 0) && (ends === undefined || offset < (ends[topic.id]?.[0] ?? 0));
      if (!periods.some((row) => covers(row) && isSame(row, rules)))
        yield `${topic.name} ${offset} is in no period of its rules`;
      for (const { id, mapping } of running) {
        const name = fromRecord(topic, record, mapping.at({ topic, index: 0 }, offset))?.message.topic;
        if (name !== NAME) yield `node ${id} names ${topic.name} ${offset} ${name}`;
      }
    }
}

function violationsOfCommit({ topics, rows }, before, after) {
  const changed = (field) =>
    before?.[field] !== undefined && JSON.stringify(before[field]) !== JSON.stringify(after[field]);
  if (after === undefined) return before.ends === undefined ? ['it is deleted while it is open'] : [];
  const fixed = ['rules', 'starts', 'ends', 'olderTopics'].filter(changed).map((field) => `its ${field} change`);
  if (after.ends === undefined) return fixed;
  // every topic here is created by its mapping
  const isMapped = (name) => [...rows.values()].some((row) => row.ends === undefined && topicsOf(row).has(name));
  const named = [...topicsOf(after)].filter((name) => !isMapped(name) && hasMqttName(topics.get(name)));
  return [...fixed, ...named.map((name) => `it ends, and ${name} keeps the MQTT name`)];
}
