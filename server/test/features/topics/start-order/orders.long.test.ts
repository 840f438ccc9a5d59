/** A configured topic is the same whichever client comes first, and each reader gets what was written after it came. */
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { cases, seed } from '../../../../../test/support/seeds.ts';
import { channelOn, http, PASSWORD } from '../../../protocols/amqp/clients.ts';
import { configIn, inFolder } from '../../../support/node-fixture.ts';
import { afterTrimming, CLIENTS, TOPIC } from './clients.ts';

const DAY = 86_400_000;
const BASE = [
  'brokers.amqp.port=0',
  'brokers.amqp.keepAcknowledgedMs=0',
  'brokers.rocketmq.port=0',
  'brokers.rocketmq.remoting.port=0',
  'brokers.kafka.groupInitialRebalanceDelayMs=0',
  'engines.other.use=local-file',
];
const MQTT_CLIENTS = ['device', 'session'];
const optional = (...values) => fc.constantFrom(undefined, ...values);

const setups = fc
  .record({
    mapping: optional({}, { shards: 8 }),
    rule: fc.option(
      fc.record({
        match: fc.constantFrom(TOPIC, 'sens*', '*'),
        shards: optional(3),
        retention: optional({ ms: 30 * DAY }),
        engine: optional('other'),
      }),
      { nil: undefined },
    ),
    defaultShards: fc.constantFrom(1, 2),
    defaultDays: fc.constantFrom(7, 14),
    hasUsers: fc.boolean(),
    amqp: fc.constantFrom('queue', 'queue', 'stream'),
    others: fc.subarray(
      Object.keys(CLIENTS).filter((name) => name !== 'queue' && name !== 'stream'),
      { minLength: 3 },
    ),
    orders: fc.array(fc.array(fc.tuple(fc.nat(1000), fc.nat(3)), { minLength: 10, maxLength: 10 }), {
      minLength: 3,
      maxLength: 3,
    }),
  })
  // otherwise the topic is a plain work queue's, if that comes first
  .filter(({ mapping, rule, defaultDays }) => mapping || defaultDays !== 7 || rule?.shards || rule?.retention)
  // where nothing gives the number of shards, a RocketMQ client that comes first gets four, as the manual says
  .filter(
    ({ mapping, rule, defaultShards, others }) =>
      mapping || rule?.shards || defaultShards > 1 || !others.includes('rocketmq'),
  );

const samples = await fc.sample(setups, { seed, numRuns: cases(32) });

test.each(samples.map((setup, at) => [at, setup]))(
  `every order of clients gives the same topic, and loses nothing: seed ${seed}, setup %i`,
  async (_, setup) => {
    // without a mapping, MQTT clients reach the topic only if `topic create` comes first
    const names = [setup.amqp, ...setup.others].filter((name) => setup.mapping || !MQTT_CLIENTS.includes(name));
    const described = [];
    for (const [at, draws] of setup.orders.entries()) {
      const steps = names.map((name, i) => ({ name, rank: draws[i][0], restarts: draws[i][1] === 0 }));
      // consumers are usually deployed first
      if (at === 0) steps[0].rank = -1;
      steps.sort((a, b) => a.rank - b.rank);
      const about = JSON.stringify({ ...setup, orders: undefined, steps });
      described.push(await run(setup, steps).catch((cause) => Promise.reject(new Error(about, { cause }))));
      expect(described[at], about).toEqual(described[0]);
    }
    const { mapping, rule, defaultShards, defaultDays } = setup;
    expect(described[0]).toMatchObject({
      shardCount: mapping?.shards ?? rule?.shards ?? defaultShards,
      settings: {
        retention: { ms: rule?.retention?.ms ?? defaultDays * DAY },
        ...(rule?.engine && { engine: rule.engine }),
      },
    });
  },
  120_000,
);

/** Starts the clients, lets each writer write once more, and checks the readers. @returns `topic describe` */
function run({ mapping, rule, defaultShards, defaultDays, hasUsers }, steps) {
  const sets = [
    ...BASE,
    `defaults.shards=${defaultShards}`,
    `defaults.retention.ms=${defaultDays}d`,
    `topics=${JSON.stringify(rule ? [rule] : [])}`,
    `brokers.mqtt.mappings=${JSON.stringify(mapping ? [{ match: `${TOPIC}/#`, topic: TOPIC, ...mapping }] : [])}`,
    // the RocketMQ client cannot log in
    ...(hasUsers ? ['access.anonymous=write', `access.adminPassword=${PASSWORD}`] : []),
  ];
  return inFolder(async (folder) => {
    const start = async () =>
      startNode(await configIn(folder, [...sets, `engines.other.dir=${folder}/other`]), { logger: silentLogger });
    const world = { node: await start(), user: hasUsers ? 'app' : undefined };
    const admin = hasUsers ? 'admin' : undefined;
    const owed = new Map();
    const write = async (name, text) => {
      await CLIENTS[name].write(world, text);
      for (const texts of owed.values()) texts.push(text);
    };
    try {
      if (hasUsers) await addUsers(world.node);
      for (const { name, restarts } of steps) {
        await CLIENTS[name].start?.(world);
        if (CLIENTS[name].write) await write(name, `${name}-1`);
        if (CLIENTS[name].read) owed.set(name, []);
        if (!restarts) continue;
        await world.node.stop();
        world.node = await start();
      }
      for (const { name } of steps) if (CLIENTS[name].write) await write(name, `${name}-2`);
      const { id, shards, hasNoMqttName, ...described } = (
        await http(world.node, `GET v1/topics/${TOPIC}`, undefined, admin)
      ).json;
      if (mapping) expect(hasNoMqttName).toBeUndefined();
      const check = (name) =>
        CLIENTS[name].read(
          world,
          owed.get(name).filter((text) => !CLIENTS[name].skips?.test(text)),
        );
      for (const name of ['queue', 'stream']) if (owed.has(name)) await check(name);
      await afterTrimming(world, admin);
      await (await channelOn(world.node, { user: admin })).deleteQueue(TOPIC);
      for (const name of owed.keys()) if (name !== 'queue' && name !== 'stream') await check(name);
      return described;
    } finally {
      await world.node.stop();
    }
  });
}

/** The worker gets what "Share a queue with other protocols" in the manual lists. */
async function addUsers(node) {
  await http(node, 'PUT v1/users/app', { role: 'write', password: PASSWORD }, 'admin');
  await http(node, 'PUT v1/users/worker', { role: 'none', password: PASSWORD }, 'admin');
  await http(node, 'PUT permissions/%2F/worker', { configure: '.*', write: '.*', read: '.*' }, 'admin');
  const operations = ['read', 'write', 'create', 'alter-configs'];
  await http(
    node,
    'POST v1/rules',
    { effect: 'allow', user: 'worker', operations, resource: 'topic', name: TOPIC },
    'admin',
  );
}
