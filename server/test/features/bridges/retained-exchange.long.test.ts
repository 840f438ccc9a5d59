/** Retained messages that are published while a bridge's subscription replays them. */
import { expect, onTestFinished, test } from 'vitest';
import { BridgeSite, bridgesSetting, Link, Watcher } from '../../../../test/support/bridge-site.ts';
import { scriptedBroker } from '../../../../test/support/scripted-mqtt-broker.ts';

/** Stops when the bridge has asked for a replay. The test answers that request, and the broker any later ones. */
async function untilReplay() {
  const held = { suback: undefined, retained: undefined };
  const send = () => broker.send({ cmd: 'publish', topic: 'a', ...held.retained, retain: true, qos: 0 });
  const broker = await scriptedBroker({
    onPublish: () => {
      held.retained = broker.received('publish').at(-1);
      return 0;
    },
    onSubscribe: ({ subscriptions }, suback) => {
      if (subscriptions[0].rh !== 0) suback();
      else if (held.suback === undefined) held.suback = suback;
      else {
        suback();
        send();
      }
    },
  });
  const topics = [{ pattern: 'a', direction: 'both' }];
  const site = await new BridgeSite().start([bridgesSetting([{ name: 'hub', address: broker.address, topics }])]);
  const here = await Watcher.open(site.port, 'a');
  onTestFinished(async () => {
    for (const one of [here, site, broker]) await one.close();
  });
  await expect.poll(() => held.suback).toBeDefined();
  return { broker, site, here, held, send };
}

test.each([
  ['a live message equals the replay that preceded the SUBACK', 'in x, suback, in x', 'xx'],
  ['such a message follows a change of ours', 'in x, out y, suback, in x', 'xyx'],
  ['the replay repeats a live message after a change of ours', 'in x, out y, suback, late x', 'xyxy'],
  ['the replay crosses a change of ours', 'out y, suback, late x', 'yxy'],
])('nothing is lost, and both sides end with one value, if %s', async (_, steps, expected) => {
  const { broker, site, here, held, send } = await untilReplay();
  for (const [step, payload] of steps.split(', ').map((one) => one.split(' '))) {
    const before = here.packets.length;
    if (step === 'suback') held.suback();
    else if (step === 'late') broker.send({ cmd: 'publish', topic: 'a', payload, retain: true });
    else if (step === 'in') {
      held.retained = { payload };
      send();
      await expect.poll(() => here.packets.length).toBeGreaterThan(before);
    } else {
      await here.client.publishAsync('a', payload, { qos: 1, retain: true });
      await expect.poll(() => [broker.accepted, here.got.at(-1)]).toEqual([[payload], `a ${payload}`]);
    }
  }
  await expect.poll(() => here.packets.map(({ payload }) => payload).join('')).toBe(expected);
  const late = await Watcher.open(site.port, 'a');
  onTestFinished(() => late.close());
  await expect.poll(() => late.got).toEqual([`a ${held.retained.payload}`]);
});

test.each([
  ['the other side has changed the value', {}, 'new'],
  ['a clean session brings the old value', { protocolVersion: 'mqttv311', cleanSession: true }, undefined],
])('a deletion during an outage holds although %s', async (_, settings, theirs) => {
  const hub = await new BridgeSite().start([]);
  const link = await Link.open(hub.port);
  const there = await Watcher.open(hub.port, 'a');
  await there.client.publishAsync('last', 'replayed', { qos: 1, retain: true });
  const topics = ['a', 'last'].map((pattern) => ({ pattern, direction: 'both' }));
  const edge = await new BridgeSite().start([
    bridgesSetting([{ name: 'hub', address: link.address, topics, ...settings }]),
  ]);
  const [here, last] = [await Watcher.open(edge.port, 'a'), await Watcher.open(edge.port, 'last')];
  onTestFinished(async () => {
    for (const one of [here, there, last, edge, hub, link]) await one.close();
  });
  const retain = ({ client }, payload) => client.publishAsync('a', payload, { qos: 1, retain: true });
  // if the link broke during the first replay, the hub would still owe the retained value, beside the queued message
  await expect.poll(() => last.got).toContain('last replayed');
  await retain(here, 'old');
  await edge.until('hub', { sent: 1, lag: 0 });
  link.cut();
  await retain(here, '');
  if (theirs !== undefined) await retain(there, theirs);
  link.restore();
  await expect.poll(() => here.got.slice(-3)).toEqual(['a ', `a ${theirs ?? 'old'}`, 'a ']);
  await expect.poll(() => there.got.at(-1)).toBe('a ');
  for (const { packets } of [here, there]) expect(packets.at(-1).retain).toBe(true);
});

test.each(['theirs', ''])('a value that crossed %j wins although the link fails before its PUBACK', async (payload) => {
  const broker = await scriptedBroker({
    onPublish: () => (broker.received('connect').length === 1 ? 'ignore' : 0),
    onSubscribe: ({ subscriptions }, suback) => {
      suback();
      if (subscriptions[0].rh === 0 && broker.accepted.length > 0)
        broker.send({ ...broker.received('publish').at(-1), qos: 0, dup: false });
    },
  });
  const topics = [{ pattern: 'a', direction: 'both' }];
  const site = await new BridgeSite().start([bridgesSetting([{ name: 'hub', address: broker.address, topics }])]);
  const here = await Watcher.open(site.port, 'a');
  onTestFinished(async () => {
    for (const one of [here, site, broker]) await one.close();
  });
  await site.until('hub', { state: 'connected' });
  await here.client.publishAsync('a', 'ours', { qos: 1, retain: true });
  await expect.poll(() => broker.received('publish')).not.toEqual([]);
  broker.send({ cmd: 'publish', topic: 'a', payload, retain: true });
  await expect.poll(() => here.got).toEqual(['a ours', `a ${payload}`]);
  broker.socket.destroy();
  await expect.poll(() => here.got).toEqual(['a ours', `a ${payload}`, 'a ours']);
  expect([here.packets.at(-1).retain, broker.accepted.at(-1)]).toEqual([true, 'ours']);
});

test('a value that follows our deletion stays although the replay lacks it', async () => {
  const broker = await scriptedBroker({
    onPublish: (text) => {
      if (text === '') queueMicrotask(() => broker.send({ cmd: 'publish', topic: 'a', payload: 'new', retain: true }));
      return 0;
    },
  });
  const link = await Link.open(Number(broker.address.split(':')[1]));
  link.cut();
  const topics = [{ pattern: 'a', direction: 'both' }];
  const site = await new BridgeSite().start([bridgesSetting([{ name: 'hub', address: link.address, topics }])]);
  const here = await Watcher.open(site.port, 'a');
  onTestFinished(async () => {
    for (const one of [here, site, link, broker]) await one.close();
  });
  await here.client.publishAsync('a', '', { qos: 1, retain: true });
  link.restore();
  await expect
    .poll(() => [here.got, broker.accepted])
    .toEqual([
      ['a ', 'a new'],
      ['', 'new'],
    ]);
});
