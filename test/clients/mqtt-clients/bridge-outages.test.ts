/** The same seeded outages for our bridge and for mosquitto's, each to a mosquitto hub. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { BridgeSite, bridgesSetting, Link, numbered, Watcher } from '../../support/bridge-site.ts';
import { seed } from '../../support/seeds.ts';
import { startMosquitto } from '../../support/servers/mosquitto.ts';
import { eventually } from '../../support/wait.ts';

const [ROUNDS, PER_NAME] = [16, 10];
const NAMES = ['out/a', 'out/b'];
const OUTAGES = ['cut', 'cut', 'cut', 'cut', 'cut', 'hub restart', 'edge restart', 'hub forgets the session'];

test.each([1, 2])(
  'with QoS %i, we lose, repeat and reorder no more than mosquitto',
  { timeout: 280_000 },
  async (qos) => {
    const withBothVersions = async (openEdge) => {
      const [five, three] = await Promise.all(['mqttv50', 'mqttv311'].map((version) => play(openEdge, version, qos)));
      return Object.fromEntries(Object.keys(five).map((fault) => [fault, five[fault] + three[fault]]));
    };
    const [ours, theirs] = await Promise.all([ourEdge, mosquittoEdge].map(withBothVersions));
    console.log(`QoS ${qos}: ours ${JSON.stringify(ours)}, mosquitto's ${JSON.stringify(theirs)}`);
    expect(ours).toMatchObject({ lost: 0, reordered: 0, ...(qos === 2 && { repeated: 0 }) });
    expect(ours.repeated).toBeLessThanOrEqual(theirs.repeated);
  },
);

async function play(openEdge, version, qos) {
  const closers = [];
  try {
    const random = new SeededRandom(seed);
    const hub = await openMosquitto(closers, []);
    const link = await Link.open(hub.port);
    closers.push(() => link.close());
    const edge = await openEdge(closers, link.address, version, qos);
    const kept = { clientId: 'watcher', clean: false, properties: { sessionExpiryInterval: 600 } };
    const there = await Watcher.open(hub.port, 'out/#', kept);
    closers.push(() => there.close());
    const publish = async (payloads) => {
      const here = await Watcher.open(edge.port);
      for (const name of NAMES) await here.publish(name, payloads, qos);
      await here.close();
    };
    // what never arrives is counted as lost
    let timeoutMs = 20_000;
    const arrives = async (payload) => {
      const isMissing = () => NAMES.some((name) => !there.got.includes(`${name} ${payload}`));
      for (const end = performance.now() + timeoutMs; isMissing() && performance.now() < end;) await sleep(50);
      timeoutMs = isMissing() ? 3000 : 20_000;
    };
    await eventually(() => publish('first').then(() => there.got.length > 0));
    for (let round = 0; round < ROUNDS; round++) {
      const outage = OUTAGES[round % OUTAGES.length];
      // each of the next connections breaks after some bytes, in either direction
      link.cutAfter(numbered(3).map(() => 40 + Math.floor(random.next() * 600)));
      await publish(numbered(PER_NAME, round * PER_NAME));
      if (outage === 'edge restart') await edge.restart();
      await arrives((round + 1) * PER_NAME - 1);
      if (outage === 'cut') continue;
      link.cutAfter([]);
      // the watcher's own session is not part of the comparison, so it must be idle when the hub stops
      await publish(`mark${round}`);
      await arrives(`mark${round}`);
      await sleep(300);
      link.cut();
      if (outage === 'hub restart') await hub.restart();
      if (outage === 'hub forgets the session')
        await (await Watcher.open(hub.port, undefined, { clientId: 'edge' })).close();
      link.restore();
    }
    await publish('last');
    await arrives('last');
    return countFaults(there.got);
  } finally {
    for (const close of closers.reverse()) await close();
  }
}

function countFaults(got) {
  const faults = { lost: 0, repeated: 0, reordered: 0 };
  for (const name of NAMES) {
    const numbers = got
      .filter((one) => one.startsWith(name))
      .map((one) => Number(one.split(' ')[1]))
      .filter(Number.isInteger);
    const firsts = [...new Set(numbers)];
    faults.lost += ROUNDS * PER_NAME - firsts.length;
    faults.repeated += numbers.length - firsts.length;
    faults.reordered += firsts.filter((number, at) => number < firsts[at - 1]).length;
  }
  return faults;
}

async function ourEdge(closers, address, protocolVersion, qos) {
  const site = new BridgeSite();
  closers.push(() => site.close());
  const bridge = { name: 'hub', address, protocolVersion, remoteClientId: 'edge', topics: [{ pattern: 'out/#', qos }] };
  await site.start([bridgesSetting([bridge])]);
  return { port: site.port, restart: () => site.server.stop().then(() => site.start()) };
}

function mosquittoEdge(closers, address, version, qos) {
  const bridge = ['connection hub', `address ${address}`, 'remote_clientid edge', `bridge_protocol_version ${version}`];
  return openMosquitto(closers, [...bridge, 'restart_timeout 1', 'notifications false', `topic out/# out ${qos}`]);
}

async function openMosquitto(closers, own) {
  const folder = await mkdtemp(join(tmpdir(), 'robust-outages-'));
  const stored = [`user ${userInfo().username}`, 'persistence true', `persistence_location ${folder}/`];
  const lines = [...stored, 'set_tcp_nodelay true', ...own];
  let server = await startMosquitto(lines);
  closers.push(() => server.stop().then(() => rm(folder, { recursive: true })));
  const restart = async () => {
    await server.stop();
    server = await startMosquitto(lines, server.port);
  };
  return { port: server.port, restart };
}
