/**
 * Readers of every kind sleep for weeks on a node with default settings, which is restarted now and then. Each must get
 * all that it is owed, once and in order, while the node deletes the rest. `npm test -- readers-year` runs 52 weeks.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { startNode } from '@robustmq/server';
import { expect, onTestFinished, test } from 'vitest';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { bridgesSetting, Link } from '../../../../test/support/bridge-site.ts';
import { seed } from '../../../../test/support/seeds.ts';
import { DAY, leapingClock } from '../../support/leaping-clock.ts';
import { command, configIn, portOf } from '../../support/node-fixture.ts';
import { publish, readersOf } from './sleepers.ts';

const WEEKS = Number(process.env.ROBUST_TEST_WEEKS ?? 8);
const STEP_DAYS = 3.5;
const MAX_SLEEP_STEPS = 8;
const MIN_SLEEP_STEPS = 3;
/** Added in mid-year, when every MQTT reader is owed messages that were stored without them. */
const MAPPINGS = 'brokers.mqtt.mappings=[{match: "to/#", topic: devices, shards: 4}, {match: "up/#", topic: uplink}]';
const BULK = 'x'.repeat(10_000);

test(`readers that sleep for weeks get all that they are owed (seed ${seed})`, {
  timeout: WEEKS * 60_000,
}, async () => {
  const random = new SeededRandom(seed);
  const folder = await mkdtemp(join(tmpdir(), 'robust-year-'));
  const clock = leapingClock();
  const remote = await startNode(await configIn(join(folder, 'remote')), { logger: silentLogger });
  const link = await Link.open(portOf(remote, 'mqtt'));
  const bridge = { name: 'cloud', address: link.address, topics: [{ pattern: 'up/#', direction: 'out', qos: 1 }] };
  const sets = [
    'brokers.amqp.port=0',
    'brokers.rocketmq.port=0',
    'brokers.rocketmq.remoting.port=0',
    'storage.maintenanceIntervalMs=100ms',
    bridgesSetting([bridge]),
  ];
  const start = async () => startNode(await configIn(folder, sets), { logger: silentLogger, clock });
  const site = { node: await start(), remote, link };
  onTestFinished(async () => {
    await Promise.all([site.node.stop(), remote.stop(), link.close()]);
    await rm(folder, { recursive: true });
  });
  const nap = () => MIN_SLEEP_STEPS + Math.floor(random.next() * (MAX_SLEEP_STEPS - MIN_SLEEP_STEPS + 1));
  const readers = Object.entries(readersOf(site)).map(([name, reader]) => ({
    name,
    ...reader,
    owed: [],
    wakesAt: nap(),
  }));
  for (const reader of readers) await reader.begin();
  const oldestBulk = async () => {
    const { storage } = site.node;
    const shards = storage.shards(storage.topic('mqtt'));
    const records = (await Promise.all(shards.map((shard) => readAll(shard).catch(() => ['0:bulk 0'])))).flat();
    return Math.min(...records.flatMap((record) => /:bulk (\d+)/.exec(record)?.[1] ?? []).map(Number));
  };

  const steps = (7 * WEEKS) / STEP_DAYS;
  for (let step = 1; step <= steps; step++) {
    await publish(site, 'readings', Array(5).fill(`bulk ${step} ${BULK}`));
    for (const reader of readers) {
      const messages = [1, 2].map((at) => `${reader.name} ${step}.${at}`);
      await reader.send(messages);
      reader.owed.push(...messages);
    }
    const isMidYear = step === steps / 2;
    if (isMidYear) sets.push(MAPPINGS);
    if (random.next() < 0.25 || isMidYear) {
      await site.node.stop();
      clock.leap(STEP_DAYS * DAY);
      site.node = await start();
      await command(['clock', 'accept'], { node: site.node });
    } else clock.leap(STEP_DAYS * DAY);
    // this also shows that retention has run.
    await expect.poll(oldestBulk, { timeout: 45_000, message: `step ${step}` }).toBeGreaterThan(step - 3);
    for (const reader of readers.filter(({ wakesAt }) => wakesAt === step || step === steps)) {
      expect(await reader.wake(reader.owed.length), `${reader.name} in step ${step}`).toEqual(reader.owed.splice(0));
      reader.wakesAt = step + nap();
    }
  }
  for (const mapped of ['devices', 'uplink']) expect(site.node.storage.topic(mapped), mapped).toBeDefined();
});
