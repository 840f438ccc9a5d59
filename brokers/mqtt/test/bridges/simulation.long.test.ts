/**
 * A real broker with a bridge, on a virtual clock, against a link and another broker that fail at random.
 * `ROBUST_TEST_BRIDGE_SEEDS=10000` runs more seeds, and `ROBUSTMQ_SEED` sets the first.
 */
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { cases, seed as firstSeed } from '../../../../test/support/seeds.ts';
import { closeWorlds } from '../../../common/test/state/world.ts';
import { SimulatedPeer } from './simulated-peer.ts';
import { openSite } from './simulated-site.ts';

const SEEDS = Number(process.env.ROBUST_TEST_BRIDGE_SEEDS ?? cases(200));
const SEEDS_PER_TEST = 25;
const NAMES = ['out/a', 'out/b', 'out/c'];
let peer: SimulatedPeer;

const firsts = Array.from({ length: Math.ceil(SEEDS / SEEDS_PER_TEST) }, (_, at) => firstSeed + at * SEEDS_PER_TEST);
test.each(firsts)(
  'nothing is lost, hidden, reordered or wrongly given up: seeds from %i',
  { timeout: 300_000 },
  async (first) => {
    for (let seed = first; seed < Math.min(first + SEEDS_PER_TEST, firstSeed + SEEDS); seed++) {
      await simulate(seed);
      await closeWorlds();
    }
  },
);

test('QoS 2 messages that passed unanswered are not repeated when their name is refused next', async () => {
  await simulate(7707);
  await closeWorlds();
});

test.each([1213, 2236, 2896, 6019])(
  'messages that stay in the window keep their order with held ones: seed %i',
  async (seed) => {
    await simulate(seed);
    await closeWorlds();
  },
);

test.each([
  ['a link that stays up', 1],
  ['a link that breaks again at once', 2],
  ['a broker that closes at an unknown PUBREC', 1, true],
])('an incoming message is not taken for one of a session lost with its CONNACK: %s', async (_, breaks, closes) => {
  const clock = new VirtualClock();
  peer = new SimulatedPeer(clock);
  const site = await openSite(peer, clock, new SeededRandom(1), 4);
  await site.until(() => peer.isSubscribed);
  await clock.advance(5000);
  // the exchange stays open, because the link breaks after the PUBREC
  peer.cuts = () => peer.outbox[0]?.isReceived === true;
  peer.publish('in/a', 'ON', 2);
  await clock.advance(50);
  peer.forgetSession();
  peer.closesAtUnknownPubrec = closes;
  const { connections } = peer;
  // the first connection ends before its CONNACK, and the second after it
  peer.cuts = (packets) =>
    peer.connections <= connections + breaks && packets >= 2 * (peer.connections - connections) - 1;
  // the link breaks once more, as soon as the new session has its subscription and a message
  peer.onSubscribed = () => {
    peer.onSubscribed = () => {};
    peer.publish('in/a', 'ON', 2);
    peer.cut();
  };
  await site.until(() => peer.isSubscribed && peer.outbox.length === 0);
  expect((await site.values('in')).filter((value) => value === 'ON')).toHaveLength(2);
  await site.close();
  await closeWorlds();
});

test.each([
  ['all', { resends: false }],
  ['some', { isQueued: ({ payload }) => payload === 'ON' }],
])('an incoming message is not repeated if the other broker resends %s of them late', async (_, fault) => {
  const clock = new VirtualClock();
  peer = new SimulatedPeer(clock);
  const site = await openSite(peer, clock, new SeededRandom(1), 4);
  await site.until(() => peer.isSubscribed);
  await clock.advance(5000);
  // the PUBRECs are lost, and then a CONNACK
  for (const value of ['OFF', 'ON']) peer.publish('in/a', value, 2);
  const { connections } = peer;
  peer.cuts = () => peer.connections <= connections + 1;
  Object.assign(peer, fault);
  await site.until(() => peer.connections === connections + 2);
  await clock.advance(5000);
  Object.assign(peer, { resends: true, isQueued: () => false });
  peer.cut();
  await site.until(() => peer.outbox.length === 0);
  expect((await site.values('in')).filter((value) => value === 'ON')).toHaveLength(1);
  await site.close();
  await closeWorlds();
});

async function simulate(seed) {
  const random = new SeededRandom(seed);
  const chance = (share) => random.next() < share;
  const pick = (...values) => values[Math.floor(random.next() * values.length)];
  const version = pick(4, 5);
  const plan = {
    version,
    names: NAMES.slice(0, pick(1, 3)),
    qos: pick([1], [2], [2], [1, 2]),
    burst: pick(3, 3, 10, 60),
    link: pick('random', 'random', 'count', 'time', 'stable'),
    restarts: pick([], [], ['stop'], ['stop', 'crash']),
    forgets: chance(0.2),
    delays: chance(0.3),
    refusal: pick(
      undefined,
      undefined,
      'poison',
      'closes on a name',
      ...(version === 5 ? ['denied', 'deny and close', 'quota', 'invalid'] : []),
    ),
  };
  const clock = new VirtualClock();
  peer = new SimulatedPeer(clock);
  const site = await openSite(peer, clock, new SeededRandom(-seed), version);
  const sent = { out: [], in: [] };
  const poison = new Set();
  const seen = { crash: false, forgotten: new Set() };
  await site.until(() => site.info().state === 'connected');
  peer.answersInUse = version === 5 && seed % 2 === 0;
  if (plan.delays) peer.delayMs = () => pick(0, 0, 0, 20, 300, 3000);

  let [isRefusing, isLimited] = [false, true];
  const answers = { denied: 0x87, 'deny and close': 'deny and close', 'closes on a name': 'close' };
  peer.answer = (name, payload) => {
    if (poison.has(payload)) return plan.refusal === 'poison' ? (isLimited ? 'close' : 0) : 0x99;
    if (plan.refusal === 'quota') return isRefusing && chance(0.7) ? 0x97 : 0;
    return isRefusing && name === 'out/a' ? (answers[plan.refusal] ?? 0) : 0;
  };
  for (let round = 0; round < 6; round++) {
    const [rate, count] = [pick(0.01, 0.03, 0.1, 0.3), 2 + Math.floor(random.next() * 20)];
    peer.cuts = (packets) => (plan.link === 'random' ? chance(rate) : plan.link === 'count' && packets === count);
    isRefusing = round >= 1 && round < 4;
    for (let left = Math.ceil(random.next() * plan.burst); left > 0; left--) {
      const message = { name: pick(...plan.names), payload: `${sent.out.length}`, qos: pick(...plan.qos) };
      if (['poison', 'invalid'].includes(plan.refusal) && poison.size < 3 && chance(0.1)) poison.add(message.payload);
      await site.publish(message);
      sent.out.push(message);
      const incoming = { name: 'in/a', payload: `${sent.in.length}`, qos: plan.qos.at(-1) };
      if (chance(0.3) && peer.publish(incoming.name, incoming.payload, incoming.qos)) sent.in.push(incoming);
    }
    for (let left = pick(1, 3, 10); left > 0; left--) {
      await clock.advance(Math.floor(random.next() * pick(30, 300, 1500)));
      if (plan.link === 'time' || (plan.link !== 'stable' && chance(0.1))) peer.cut();
    }
    if (plan.forgets && chance(0.4)) for (const { payload } of peer.forgetSession()) seen.forgotten.add(payload);
    const restart = chance(0.5) && pick(...plan.restarts);
    if (restart) await site.restart(restart === 'crash');
    seen.crash ||= restart === 'crash';
  }

  isLimited = false;
  peer.cuts = () => false;
  peer.delayMs = () => 0;
  const about = `seed ${seed}: ${JSON.stringify(plan)}`;
  const isIdle = () => site.info().lag === 0 && peer.unreleased.size + peer.outbox.length === 0;
  const isDone = await site.until(async () => {
    const ended = new Set([
      ...peer.delivered.map((one) => one.split(' ')[1]),
      ...(await site.values('.bridge-dead.hub')),
    ]);
    return sent.out.every(({ payload }) => ended.has(payload)) && isIdle() && peer.isSubscribed;
  });
  const [dead, stored] = [await site.values('.bridge-dead.hub'), await site.values('in')];
  const { received } = site.info();
  await site.close();
  // a restart resets the counter, and the log also has the markers of transactions
  if (plan.restarts.length === 0) expect.soft(received, about).toBe(stored.filter((one) => /^\d+$/.test(one)).length);
  const delivered = peer.delivered.map((one) => one.split(' ')[1]);
  const isMissing = ({ payload }) => !delivered.includes(payload) && !dead.includes(payload);
  expect.soft({ missing: sent.out.filter(isMissing), unreleased: [...peer.unreleased], isDone }, about).toEqual({
    missing: [],
    unreleased: [],
    isDone: true,
  });
  const isBlameless = (payload) => plan.refusal !== 'invalid' || !poison.has(payload);
  expect.soft(dead.filter(isBlameless), about).toEqual([]);
  expect
    .soft(
      sent.in.filter(({ payload }) => !stored.includes(payload) && !seen.forgotten.has(payload)),
      about,
    )
    .toEqual([]);
  const repeatedIn = (got, messages) =>
    messages.filter(({ payload, qos }) => qos === 2 && got.indexOf(payload) !== got.lastIndexOf(payload));
  if (!plan.forgets)
    expect.soft([repeatedIn(delivered, sent.out), repeatedIn(stored, sent.in)], about).toEqual([[], []]);
  // messages that are in flight overtake one that is refused
  if (plan.refusal === 'quota') return;
  // after a crash, the stored messages of QoS 2 are repeated before the log is read again
  const orders = Map.groupBy(sent.out, ({ name, qos }) => (seen.crash ? `${name} ${qos}` : name));
  for (const messages of orders.values()) {
    const got = [...new Set(delivered)].filter((payload) => messages.includes(sent.out[payload])).map(Number);
    const overtakers = got.filter((payload, at) => payload > got[at + 1]);
    // a name may be accepted again between two that are in flight
    const mayTest = messages[0].name === 'out/a' && ['denied', 'deny and close'].includes(plan.refusal);
    expect.soft(overtakers.slice(mayTest ? 1 : 0), `${about} ${got}`).toEqual([]);
  }
}
