/** Two users with disjoint rights run random operations in all protocols on the same few names. */
import { silentLogger } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { connectHttp } from '../../../../../test/clients/access/http-client.ts';
import { cases, seed } from '../../../../../test/support/seeds.ts';
import { configIn, inFolder, portOf } from '../../../support/node-fixture.ts';
import { AMQP, OTHERS, READ_BACK, receive } from './operations.ts';
import { PASSWORD, User } from './user.ts';

const SETS = ['amqp.port=0', 'amqp.virtualHosts=["shop"]', 'rocketmq.port=0', 'rocketmq.remoting.port=0']
  .map((set) => `brokers.${set}`)
  .concat('access.anonymous=admin');
const TOPICS = ['alerts', 'jobs', 'jobs.failed', '.RETRY.g', '.DLQ.g'];
/** The topics of the queue `alerts`, which nobody has a rule for. */
const NAMES = [...TOPICS, 'amqp-.alerts', 'amqp-shop.alerts'];
const STEPS = 300;
const SEEDS = Number(process.env.ROBUSTMQ_SEEDS ?? cases(4));
const SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };

const RIGHTS = {
  'a RabbitMQ permission': { kind: 'amqp', vhost: '/' },
  'another virtual host': { kind: 'amqp', vhost: 'shop' },
  'MQTT-only rules': { kind: 'mqtt', rules: [{ resource: 'mqtt-topic', name: '#', mqttOnly: true }] },
  'a rule for the catch-all topic': { kind: 'mqtt', rules: [{ resource: 'topic', name: 'mqtt' }] },
  'topic rules': {
    kind: 'topics',
    rules: [...TOPICS.map((name) => ({ resource: 'topic', name })), { resource: 'group', name: 'g' }],
  },
};
const RUNS = [
  ['a RabbitMQ permission', 'MQTT-only rules'],
  ['a RabbitMQ permission', 'topic rules'],
  ['MQTT-only rules', 'topic rules'],
  ['another virtual host', 'MQTT-only rules'],
  ['a rule for the catch-all topic', 'topic rules'],
].flatMap((pair) => Array.from({ length: SEEDS }, (_, at) => [...pair, seed + at]));

test.each(RUNS)("users with %s and %s never reach each other's messages (seed %i)", (first, second, runSeed) =>
  inFolder(async (folder) => {
    const users = [new User('ann', RIGHTS[first]), new User('bob', RIGHTS[second])];
    const random = new SeededRandom(runSeed);
    const pick = (items) => items[Math.floor(random.next() * items.length)];
    for (const isRestart of [false, true]) {
      const node = await startNode(await configIn(folder, SETS), { logger: silentLogger });
      try {
        const ports = portsOf(node);
        for (const user of users) {
          if (!isRestart) await grant(ports, user);
          await user.connect(ports);
          if (!isRestart && user.rights.kind === 'mqtt')
            await user.mqtt((client) => client.subscribeAsync('own/1', { qos: 1 }), {
              ...SESSION,
              clientId: user.name,
            });
        }
        for (let step = 0; step < STEPS / 2; step++) await runStep(users, pick);
        for (const user of users) await checkOwed(user);
        checkSeen(users);
      } finally {
        for (const user of users) user.close();
        await node.stop();
      }
    }
    for (const { seen } of users) expect(seen.size).toBeGreaterThan(0);
  }),
);

function portsOf(node) {
  const remoting = node.listeners().find(({ setting }) => setting.includes('remoting')).port;
  return {
    remoting,
    ...Object.fromEntries(['admin', 'kafka', 'mqtt', 'amqp'].map((name) => [name, portOf(node, name)])),
  };
}

async function grant(ports, { name, rights: { vhost, rules = [] } }) {
  const { ask } = connectHttp(ports);
  await ask('PUT', `/api/v1/users/${name}`, { role: 'none', password: PASSWORD });
  for (const rule of rules)
    await ask('POST', '/api/v1/rules', { effect: 'allow', user: name, operations: ['all'], ...rule });
  if (vhost !== undefined)
    await ask('PUT', `/api/permissions/${encodeURIComponent(vhost)}/${name}`, {
      configure: '.*',
      write: '.*',
      read: '.*',
    });
}

async function runStep(users, pick) {
  const user = pick(users);
  const { kind } = user.rights;
  // in AMQP a topic rule covers the queue of that name, so there it overlaps with a permission in `/`
  const overlaps = kind === 'topics' && users.some(({ rights }) => rights.vhost === '/');
  const all = overlaps ? OTHERS : { ...AMQP, ...OTHERS };
  const [what, { works, run }] = pick(Object.entries(kind === 'amqp' ? pick([AMQP, all]) : all));
  const name = pick(NAMES);
  const failure = await run(user, name, pick(TOPICS)).then(() => undefined, String);
  if (works === kind && (kind === 'mqtt' || TOPICS.includes(name)))
    expect(failure, `${user.name}: ${what} ${name}`).toBeUndefined();
  checkSeen(users);
}

/** Neither has read the other's messages, or received one that the other has forged. */
function checkSeen(users) {
  for (const { name, seen } of users)
    expect(
      [...seen].filter((payload) => !payload.startsWith(`<${name}-`)),
      `seen by ${name}`,
    ).toEqual([]);
}

/** Nothing of the user's was diverted or deleted. */
async function checkOwed(user) {
  const { kind } = user.rights;
  for (const [name, owed] of user.owed)
    expect(await READ_BACK[kind](user, name, owed), `${user.name}: ${name}`).toEqual(expect.arrayContaining(owed));
  for (const [name, payload] of user.retained) await receive(user, name, { qos: 1 }, [payload]);
  if (kind !== 'mqtt') return;
  const isPresent = async (client) => client.connackPacket.sessionPresent;
  expect(await user.mqtt(isPresent, { ...SESSION, clientId: user.name }), 'its session is present').toBe(true);
}
