import { setTimeout as sleep } from 'node:timers/promises';
import mqtt from 'mqtt';
import { afterEach, describe, expect, test } from 'vitest';
import { startMosquitto } from '../../support/servers/mosquitto.ts';
import { type Node, startNode } from './start-node.ts';

/** Longer than a message's round trip over the bridge. */
const QUIET_MS = 1000;
const cleanups: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
});

/** A client that records what it receives, and resumes its session on reconnect. */
async function listen({ port }: Pick<Node, 'port'>): Promise<{ got: string[]; publish(payload: string): unknown }> {
  const session = { clientId: 'listener', clean: false, reconnectPeriod: 100 };
  const client = await mqtt.connectAsync({ host: '127.0.0.1', port, ...session });
  cleanups.push(() => client.endAsync());
  const got: string[] = [];
  client.on('message', (topic, payload) => got.push(`${topic} ${payload}`));
  await client.subscribeAsync('house/#', { qos: 2 });
  return { got, publish: (payload) => client.publishAsync('house/lamp', payload, { qos: 2 }) };
}

async function node(): Promise<Node> {
  const started = await startNode();
  cleanups.push(started.stop);
  return started;
}

const bridgeTo = (name: string, { port }: Node, version: string): string[] => [
  `connection ${name}`,
  `address 127.0.0.1:${port}`,
  `bridge_protocol_version ${version}`,
  'topic house/# both 2',
  'cleansession false',
  'restart_timeout 1',
];

describe.each(['mqttv311', 'mqttv50'])('a mosquitto bridge with %s', (version) => {
  test('forwards each message once, in both directions', async () => {
    const ours = await node();
    const mosquitto = await startMosquitto(bridgeTo('ours', ours, version));
    cleanups.push(mosquitto.stop);
    const [here, there] = [await listen(ours), await listen(mosquitto)];
    await untilBridged(here, there);
    await here.publish('from here');
    await there.publish('from there');
    const both = ['house/lamp from here', 'house/lamp from there'];
    await expect.poll(() => [...here.got].sort(), { timeout: 30_000 }).toEqual(both);
    await expect.poll(() => [...there.got].sort(), { timeout: 30_000 }).toEqual(both);
    await sleep(QUIET_MS);
    expect([here.got.length, there.got.length]).toEqual([2, 2]);
  });

  test('connects two nodes', async () => {
    const nodes = [await node(), await node()] as const;
    const mosquitto = await startMosquitto([
      ...bridgeTo('one', nodes[0], version),
      ...bridgeTo('two', nodes[1], version),
    ]);
    cleanups.push(mosquitto.stop);
    const [one, two] = [await listen(nodes[0]), await listen(nodes[1])];
    await untilBridged(one, two);
    await one.publish('from one');
    await two.publish('from two');
    const both = ['house/lamp from one', 'house/lamp from two'];
    await expect.poll(() => [...one.got].sort(), { timeout: 30_000 }).toEqual(both);
    await expect.poll(() => [...two.got].sort(), { timeout: 30_000 }).toEqual(both);
    await sleep(QUIET_MS);
    expect([one.got.length, two.got.length]).toEqual([2, 2]);
  });
});

test('a QoS 2 bridge forwards each message once, even if the node is killed meanwhile', async () => {
  const ours = await node();
  const mosquitto = await startMosquitto(bridgeTo('ours', ours, 'mqttv311'));
  cleanups.push(mosquitto.stop);
  const [here, there] = [await listen(ours), await listen(mosquitto)];
  await untilBridged(here, there);
  const sent = Array.from({ length: 60 }, (_, at) => `${at + 10}`);
  const publishing = (async () => {
    for (const payload of sent) {
      await Promise.all([here.publish(`here ${payload}`), there.publish(`there ${payload}`)]);
      await sleep(10);
    }
  })();
  await sleep(200);
  await ours.restart();
  await publishing;
  const all = ['here', 'there'].flatMap((side) => sent.map((payload) => `house/lamp ${side} ${payload}`));
  await expect.poll(() => here.got.length, { timeout: 60_000 }).toBeGreaterThanOrEqual(all.length);
  await expect.poll(() => there.got.length, { timeout: 60_000 }).toBeGreaterThanOrEqual(all.length);
  await sleep(QUIET_MS);
  expect([...here.got].sort()).toEqual(all);
  expect([...there.got].sort()).toEqual(all);
});

type Listener = Awaited<ReturnType<typeof listen>>;

/**
 * Waits until the bridge forwards in both directions. Messages published before it has subscribed are not forwarded.
 */
async function untilBridged(one: Listener, two: Listener): Promise<void> {
  for (const [from, to] of [
    [one, two],
    [two, one],
  ] as const)
    await expect
      .poll(
        async () => {
          await from.publish('hello');
          await sleep(100);
          return to.got.length;
        },
        { timeout: 30_000 },
      )
      .toBeGreaterThan(0);
  await sleep(QUIET_MS);
  one.got.splice(0);
  two.got.splice(0);
}
