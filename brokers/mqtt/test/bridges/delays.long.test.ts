/** How long valid messages wait while others end the connection, as they do with MQTT 3.1.1. */
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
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
  {
    seconds = 60,
    qos = 1,
    version = 4,
    own = {},
    isLimited = (_now) => true,
    each = async (_peer, _site, _tick) => {},
  } = {},
) {
  const clock = new VirtualClock();
  const peer = new SimulatedPeer(clock);
  const site = await openSite(peer, clock, new SeededRandom(1), version, own);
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
  const healthy = valid.filter(({ name }) => name.startsWith('out/b'));
  const delayOf = ({ at, passedAt = end }) => passedAt - at;
  return {
    held,
    sent: sent.map(({ name, payload }) => `${name} ${payload}`),
    delivered: peer.delivered,
    dead: dead.map((payload) => ({ ...messageOf(payload), at: messageOf(payload).at - began })),
    valid: valid.map(({ name, payload }) => `${name} ${payload}`),
    longestMs: Math.max(...healthy.map(delayOf)),
    lastMs: Math.max(...healthy.filter(({ at }) => at > end - 10_000).map(delayOf)),
  };
}

const HEALTHY = { name: 'b', bytes: 20, ticks: 10 };
const SMALL = { name: 'a', bytes: 20, ticks: 2 };
const byName = (all) => Object.groupBy(all, (one) => one.split(' ')[0]);

test.each(
  [1, 2].flatMap((qos) => [
    ['oversized, between small ones', qos, [{ name: 'a', bytes: 5000, ticks: 2 }, SMALL]],
    ['oversized, of 60 names', qos, [{ name: 'a', bytes: 5000, names: 60, perTick: 350, count: 350 }]],
    ['forbidden, of 20 names', qos, [{ name: 'no', bytes: 20, names: 20, perTick: 350, count: 350 }]],
  ]),
)('messages that are %s do not stop another name (QoS %i)', async (_, qos, streams) => {
  const result = await run([...streams, HEALTHY], { qos });
  expect(result.dead).toEqual([]);
  expect(result.lastMs).toBeLessThan(5000);
  expect(result.longestMs).toBeLessThan(30_000);
});

test.each([1, 2])('with QoS %i, every message arrives once and in order when the limit is raised', async (qos) => {
  const streams = [
    { ...SMALL, names: 3, count: 200 },
    { name: 'a', bytes: 5000, names: 3, first: 20, ticks: 5, count: 50 },
  ];
  const { sent, delivered, dead } = await run(streams, { qos, seconds: 130, isLimited: (now) => now < 60_000 });
  expect([byName(delivered), dead]).toEqual([byName(sent), []]);
});

test.each([1, 2])(
  'with QoS %i and dropRefusedAfterMs, only the oversized messages of a name are given up',
  async (qos) => {
    const streams = [
      { ...SMALL, count: 50 },
      { name: 'a', bytes: 5000, first: 20, ticks: 20, count: 3 },
    ];
    const { valid, delivered, dead } = await run(streams, { qos, seconds: 150, own: { dropRefusedAfterMs: 10_000 } });
    expect([delivered, dead.map(({ stream }) => stream)]).toEqual([valid, [1, 1, 1]]);
  },
);

test.each([-1, 200, 300])('QoS 2 messages arrive once and in order after a jam (crash at tick %i)', async (crashAt) => {
  const each = async (peer, site, tick) => {
    peer.losesAnswers = tick < 300;
    if (tick === crashAt) await site.restart(true);
  };
  const streams = [{ name: 'a', bytes: 500, names: 3, perTick: 600, count: 600, first: 1 }];
  const { sent, delivered } = await run(streams, { qos: 2, each });
  expect(byName(delivered)).toEqual(byName(sent));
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
  const shortened = (all) => new Set(all.map((one) => one.trim()));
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
  const own = { dropRefusedAfterMs: 1000 };
  const { dead } = await run([{ name: 'a', bytes: 5000, count: 1 }, HEALTHY], { each, own, qos: 2, seconds: 20 });
  expect([spy.mock.calls.length, dead.length]).toEqual([2, 1]);
});
