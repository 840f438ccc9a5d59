/** How long valid messages wait while others end the connection, as they do with MQTT 3.1.1. */
import { SeededRandom, VirtualClock } from '@robustmq/core/testing';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { closeWorlds } from '../../../common/test/state/world.ts';
import { BridgeDeadLetters } from '../../src/bridges/dead-letters.ts';
import { SimulatedPeer } from './simulated-peer.ts';
import { openSite } from './simulated-site.ts';

afterEach(closeWorlds);

const LIMIT = 2000;
const TICK_MS = 100;

/**
 * A stream has `count` messages of `bytes` over `names`, `perTick` at a time, every `ticks` from `first` on.
 * The peer closes the connection at oversized and retained messages, and at the names that begin with `no`.
 */
async function run(
  streams,
  { seconds = 60, qos = 1, version = 4, isLimited = (_now) => true, each = async (_peer, _site, _tick) => {} } = {},
) {
  const clock = new VirtualClock();
  const peer = new SimulatedPeer(clock);
  const site = await openSite(peer, clock, new SeededRandom(1), version);
  await site.until(() => site.info().state === 'connected');
  const [sent, began] = [[], clock.monotonic()];
  const isBad = (name, payload, retain) => retain || name.startsWith('out/no') || payload.length > LIMIT;
  const messageOf = (payload) => sent[Number.parseInt(payload, 10)];
  peer.answer = (name, payload, retain) => {
    if (isBad(name, payload, retain) && isLimited(clock.monotonic() - began)) return 'close';
    messageOf(payload).passedAt ??= clock.monotonic();
    return 0;
  };
  for (let tick = 0; tick < (seconds * 1000) / TICK_MS; tick++) {
    for (const [
      at,
      { name, bytes, first = 0, ticks = 1, perTick = 1, names = 1, count = Infinity, retain },
    ] of streams.entries())
      for (let left = tick >= first && tick % ticks === 0 ? perTick : 0; left > 0; left--) {
        const number = sent.filter(({ stream }) => stream === at).length;
        if (number >= count) break;
        const message = { name: `out/${name}${number % names}`, payload: `${sent.length}`.padEnd(bytes), qos, retain };
        sent.push({ ...message, stream: at, at: clock.monotonic() });
        await site.publish(message);
      }
    await each(peer, site, tick);
    await clock.advance(TICK_MS);
  }
  const [end, dead, { held }] = [clock.monotonic(), await site.values('.bridge-dead.hub'), site.info()];
  await site.close();
  const valid = sent.filter(({ name, payload, retain }) => !isBad(name, payload, retain));
  const delayOf = ({ at, passedAt = end }) => passedAt - at;
  return {
    held,
    sent: sent.map(({ name, payload }) => `${name} ${payload}`),
    delivered: peer.delivered,
    dead: dead.map((payload) => ({ ...messageOf(payload), at: messageOf(payload).at - began })),
    wronglyDead: dead.map(messageOf).filter((one) => valid.includes(one)),
    longestMs: Math.max(...valid.map(delayOf)),
    lastMs: Math.max(...valid.filter(({ at }) => at > end - 10_000).map(delayOf)),
  };
}

const HEALTHY = { name: 'b', bytes: 20, ticks: 10 };
const SMALL = { name: 'a', bytes: 20, ticks: 2 };

test.each([
  ['five a second', [{ name: 'a', bytes: 5000, ticks: 2 }, SMALL, HEALTHY], 2],
  ['fifty a second', [{ name: 'a', bytes: 5000, perTick: 5 }, SMALL, HEALTHY], 1],
  ['five a second, and no other name', [{ name: 'a', bytes: 5000, ticks: 2 }, SMALL], 1],
  ['a name that has no others', [{ name: 'c', bytes: 5000 }, HEALTHY], 1],
  ['twenty names', [{ name: 'a', bytes: 5000, names: 20 }, { ...SMALL, names: 20 }, HEALTHY], 1],
])('small messages keep up with oversized ones: %s', async (_, streams, qos) => {
  const result = await run(streams, { qos, seconds: 90 });
  expect(result.wronglyDead).toEqual([]);
  expect(result.lastMs).toBeLessThan(5000);
  expect(result.longestMs).toBeLessThan(30_000);
});

test.each([
  ['oversized', { name: 'a', bytes: 5000, names: 20 }],
  ['oversized, of 60 names', { name: 'a', bytes: 5000, names: 60 }],
  ['forbidden', { name: 'no', bytes: 20, names: 20 }],
])('a window full of messages that are %s does not stop another name', async (_, stream) => {
  const result = await run([{ ...stream, perTick: 350, count: 350 }, HEALTHY], { seconds: 90 });
  expect(result.wronglyDead).toEqual([]);
  expect(result.lastMs).toBeLessThan(5000);
  expect(result.longestMs).toBeLessThan(45_000);
});

test('large messages pass again within 10 s after the limit is raised', async () => {
  const { dead } = await run([{ name: 'a', bytes: 5000 }, SMALL], { isLimited: (now) => now < 30_000 });
  expect(dead.length).toBeGreaterThan(250);
  expect(dead.filter(({ at }) => at > 40_000)).toEqual([]);
});

test('a forbidden name with large messages is no size limit for another name', async () => {
  const streams = [{ name: 'no', bytes: 500 }, HEALTHY, { name: 'c', bytes: 1500, ticks: 300, first: 300 }];
  const { wronglyDead, held } = await run(streams);
  expect(wronglyDead).toEqual([]);
  // once a larger message has passed, the name is known to be the cause
  expect(held).toBeGreaterThan(0);
});

test.each([
  ['three that are refused for their retain flag', 90, [{ name: 'a', bytes: 400, retain: true, first: 10, count: 3 }]],
  [
    'many oversized ones, and one with the retain flag',
    330,
    [
      { name: 'c', bytes: 5000, count: 100, first: 10 },
      { name: 'a', bytes: 400, retain: true, first: 280, count: 1 },
    ],
  ],
])('valid messages are not taken for oversized after %s', async (_, first, streams) => {
  const valid = [
    { name: 'd', bytes: 1500, count: 1 },
    { name: 'd', bytes: 1500, first, perTick: 20, count: 20 },
  ];
  expect((await run([...streams, SMALL, ...valid], { seconds: 40 })).wronglyDead).toEqual([]);
});

test.each([1, 2].flatMap((qos) => [1, 20].map((names) => [qos, names])))(
  'with QoS %i, small messages follow a burst of oversized ones on %i names, without other traffic',
  async (qos, names) => {
    const burst = (bytes, count, first) => ({ name: 'a', bytes, names, perTick: count, count, first });
    const sizes = Array.from({ length: 10 }, (_, at) => burst(29_000 - 1000 * ((7 * at) % 10), 35, 0));
    const { wronglyDead, longestMs } = await run([...sizes, burst(20, 30, 1), { ...HEALTHY, first: 10, count: 1 }], {
      seconds: names === 1 ? 60 : 240,
      qos,
    });
    expect([wronglyDead, longestMs]).toEqual([[], expect.toSatisfy((ms) => ms < (names === 1 ? 45_000 : 220_000))]);
  },
);

test.each([-1, 200, 300])('QoS 2 messages arrive once and in order after a jam (crash at tick %i)', async (crashAt) => {
  const each = async (peer, site, tick) => {
    peer.losesAnswers = tick < 300;
    if (tick === crashAt) await site.restart(true);
  };
  const streams = [{ name: 'a', bytes: 500, names: 3, perTick: 600, count: 600, first: 1 }];
  const { sent, delivered } = await run(streams, { qos: 2, each });
  const byName = (all) => Object.groupBy(all, (one) => one.split(' ')[0]);
  expect(byName(delivered)).toEqual(byName(sent));
});

test('an oversized message is given up on a link that keeps failing by itself', async () => {
  const random = new SeededRandom(1);
  const each = async (peer) => {
    peer.cuts = () => random.next() < 0.02;
  };
  const { dead } = await run(
    [
      { name: 'a', bytes: 5000, count: 1 },
      { ...SMALL, ticks: 50 },
    ],
    { seconds: 400, each },
  );
  expect(dead).toMatchObject([{ stream: 0 }]);
});

test.each([
  ['a restart, while more are published', 2, (site, tick) => tick === 160 && site.restart(false)],
  ['a denial', 2, () => {}, [160, 600]],
  ['a denial', 1, () => {}, [160, 600]],
])('a jam keeps the order through %s (QoS %i)', async (_, qos, act, [from, to] = []) => {
  let [answer, isDenied] = [undefined, false];
  const each = async (peer, site, tick) => {
    answer ??= peer.answer;
    const isJammed = tick < (from === undefined ? 340 : 180);
    isDenied = tick >= from && tick < to;
    peer.answer = (name, ...rest) =>
      isJammed ? 'close' : isDenied && name === 'out/a0' ? 'deny and close' : answer(name, ...rest);
    await act(site, tick);
  };
  const backlog = { name: 'a', bytes: 500, names: 3, perTick: 400, count: 400, first: 1 };
  const streams = [backlog, { name: 'a', bytes: 500, names: 3, perTick: 2, count: 900, first: 2 }];
  const { sent, delivered } = await run(streams, { qos, each, version: 5, seconds: 130 });
  const byName = (all) => Object.groupBy(new Set(all), (one) => one.split(' ')[0]);
  const shortened = (all) => all.map((one) => one.trim());
  expect(byName(shortened(delivered))).toEqual(byName(shortened(sent)));
});

test('a dead letter is stored once, although the connection ends just after that', async () => {
  const { keep } = BridgeDeadLetters.prototype;
  let stored: (() => void) | undefined;
  const spy = vi.spyOn(BridgeDeadLetters.prototype, 'keep').mockImplementationOnce(async function (...given) {
    await keep.apply(this, given);
    await new Promise((resolve) => (stored = resolve));
  });
  onTestFinished(() => spy.mockRestore());
  const each = async (peer) => {
    if (stored === undefined || spy.mock.calls.length > 1) return;
    peer.cut();
    await new Promise(setImmediate);
    stored();
    stored = undefined;
  };
  const { dead } = await run([{ name: 'a', bytes: 5000, count: 1 }, SMALL], { each, seconds: 20 });
  expect([spy.mock.calls.length, dead.length]).toEqual([2, 1]);
});
