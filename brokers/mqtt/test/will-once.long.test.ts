import { systemClock } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { Target } from '../../common/src/state/target.ts';
import { closeWorlds, World } from '../../common/test/state/world.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';
import { startOn } from './start-broker.ts';

afterEach(closeWorlds);

const PERSISTENT_SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };
const DEVICE_OPTIONS = { ...PERSISTENT_SESSION, will: { topic: 'status', payload: 'offline', qos: 1, retain: false } };

/** Starts a new session for the device, which makes any pending will due. @returns all messages on its status topic */
async function statusAfterReturn(port) {
  const device = await Peer.connect(port, 'device', { ...PERSISTENT_SESSION, clean: true });
  await device.publish('status', 'back');
  await device.subscribe('status', { qos: 1 }, { userProperties: { from: 'beginning' } });
  const got = [];
  while (!got.includes('back')) got.push(...(await device.take(1)));
  return [...got, ...(await device.payloads(50))];
}

test.each([
  ['its connection breaks', {}, (device) => device.drop()],
  [
    'a clean start ends its delay',
    { willDelayInterval: 600 },
    (_, port) => void Peer.connect(port, 'device', { ...PERSISTENT_SESSION, clean: true }),
  ],
])('a will is published once after %s, whichever storage call the node crashes at', async (_, properties, end) => {
  for (let step = 0, hasCrashed = true; hasCrashed; step++) {
    const world = new World();
    const { steps, node } = await world.host();
    // a dead node does not wait for its storage when it is closed
    const timer = (ms, run) => systemClock.timer(steps.crashed ? Math.min(ms, 20) : ms, run);
    const { port, broker } = await startOn(node.storage, {}, { clock: { ...systemClock, timer } });
    const device = await Peer.connect(port, 'device', {
      ...DEVICE_OPTIONS,
      will: { ...DEVICE_OPTIONS.will, properties },
    });
    await device.publish('status', 'online');
    const watcher = await Peer.connect(port, 'watcher');
    await watcher.subscribe('status');
    steps.crashAt = { step: steps.count + 1 + (step >> 1), applied: step % 2 === 1 };
    end(device, port);
    let isSeen = false;
    void watcher.next().then(() => {
      isSeen = true;
    });
    await expect.poll(() => steps.crashed || isSeen, { interval: 5 }).toBe(true);
    hasCrashed = steps.crashed;
    steps.crashed = true;
    if (!hasCrashed) expect(step).toBeGreaterThan(6);
    const next = await startOn((await world.host()).node.storage);
    expect(await statusAfterReturn(next.port), `step ${step}`).toEqual(['online', 'offline', 'back']);
    await Promise.all([broker.close(), next.broker.close()]);
  }
});

test.each(['write', 'commit'])(
  'a will is published once when its node dies at the %s of its transaction',
  async (method) => {
    const cluster = new Cluster();
    onTestFinished(() => cluster.close());
    const [one, two, three] = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
    await cluster.own('device', three);
    const device = await Peer.connect(one.port, 'device', DEVICE_OPTIONS);
    await device.publish('status', 'online');
    const { write } = Target.prototype;
    const stopped = Promise.withResolvers();
    const spy = vi.spyOn(Target.prototype, method).mockImplementationOnce(async function (...args) {
      if (method === 'write') await write.apply(this, args);
      stopped.resolve();
      await new Promise(() => {});
    });
    onTestFinished(() => spy.mockRestore());
    device.drop();
    await stopped.promise;
    await three.kill();
    expect(await statusAfterReturn(two.port)).toEqual(['online', 'offline', 'back']);
  },
);

test('a subscription starts after all acknowledged messages, even those hidden by the open transaction of a will', async () => {
  const { storage } = (await new World().host()).node;
  const clock = new VirtualClock();
  const { port, metric } = await startOn(storage, {}, { clock });
  const other = await Peer.connect(port, 'other');
  await other.publish('command', 'reboot', { retain: true });
  const { commit } = Target.prototype;
  const released = Promise.withResolvers();
  const spy = vi.spyOn(Target.prototype, 'commit').mockImplementationOnce(async function () {
    await released.promise;
    await commit.call(this);
  });
  onTestFinished(() => spy.mockRestore());
  await Peer.connect(port, 'device', {
    ...DEVICE_OPTIONS,
    will: { ...DEVICE_OPTIONS.will, properties: { willDelayInterval: 600 } },
  });
  await Peer.connect(port, 'device');
  await other.publish('command', '', { retain: true });
  const subscribed = other.subscribe('command');
  await expect.poll(() => metric('robust_tail_readers')).toBe(1);
  released.resolve();
  expect(await subscribed).toEqual([1]);
  await other.publish('command', 'next', { qos: 0 });
  expect(await other.take(1)).toEqual(['next']);
});
