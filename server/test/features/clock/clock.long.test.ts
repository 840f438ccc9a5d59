import { join } from 'node:path';
import { encodeBatch, silentLogger, systemClock } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { freePorts } from '../../../../test/support/free-port.ts';
import { eventually } from '../../../../test/support/wait.ts';
import { command, configIn, inFolder, urlOf } from '../../support/node-fixture.ts';

const DAY = 86_400_000;
const SETS = ['storage.maintenanceIntervalMs=20', 'storage.deleteGraceMs=0', 'defaults.retention.ms=1h'];

async function start(folder, aheadMs) {
  const clock = { ...systemClock, wall: () => systemClock.wall() + aheadMs };
  return startNode(await configIn(folder, SETS), { logger: silentLogger, clock });
}

async function offsets(node) {
  const topic = await node.storage.ensureTopic('orders');
  return node.storage.shard(topic, 0).offsets();
}

test('a clock 90 days ahead deletes nothing until the operator accepts it, even across a restart', () =>
  inFolder(async (folder) => {
    const first = await start(folder, 0);
    const topic = await first.storage.ensureTopic('orders');
    const value = Buffer.from('precious');
    await first.storage
      .shard(topic, 0)
      .append([encodeBatch([{ timestamp: systemClock.wall(), key: null, value, headers: [] }])]);
    expect(first.status().warnings).toEqual([]);
    await first.stop();

    for (const _start of [1, 2]) {
      const ahead = await start(folder, 90 * DAY);
      await offsets(ahead);
      await waitForMaintenanceRounds(ahead, 5);
      expect(await offsets(ahead)).toMatchObject({ logStart: 0, committed: 1 });
      expect(ahead.status()).toMatchObject({ ready: true, warnings: [{ code: 'CLOCK_AHEAD' }] });
      expect(await (await fetch(`${urlOf(ahead)}/readyz`)).text()).toMatch(/^ok\nwarning: CLOCK_AHEAD /);
      expect(await (await fetch(`${urlOf(ahead)}/metrics`)).text()).toMatch(/^robust_warnings 1$/m);
      await ahead.stop();
    }

    const accepted = await start(folder, 90 * DAY);
    await offsets(accepted);
    const answer = await fetch(`${urlOf(accepted)}/api/v1/clock/accept`, { method: 'POST' });
    expect(await answer.json()).toMatchObject({ held: false });
    expect(accepted.status().warnings).toEqual([]);
    await expect.poll(() => offsets(accepted), { timeout: 10_000 }).toMatchObject({ logStart: 1 });
    await accepted.stop();
  }));

test(
  'one command accepts the time on every node whose clock shows it',
  () =>
    inFolder(async (folder) => {
      const ports = await freePorts(6);
      const joining = { kind: 'join', at: `127.0.0.1:${ports[0]}`, tokenFile: join(folder, '0/raft/TOKEN') };
      const nodes = [];
      let daysAhead = [0, 0, 0];
      try {
        for (const at of daysAhead.keys()) {
          const own = [`data=${folder}/${at}`, `meta.port=${ports[at]}`, `cluster.port=${ports[at + 3]}`];
          const config = await configIn(folder, [...own, `node.id=${at + 1}`, 'node.drainTimeoutMs=1s']);
          const clock = { ...systemClock, wall: () => systemClock.wall() + daysAhead[at] * DAY };
          nodes.push(await startNode(config, { logger: silentLogger, clock, begin: at ? joining : { kind: 'init' } }));
        }
        await eventually(() => nodes[0].storage.placement.nodes().length === 3);
        const isHeld = async (node) => JSON.parse((await command(['clock', 'show', '--json'], { node })).out).held;
        daysAhead = [90, 90, 900];
        expect(await Promise.all(nodes.map(isHeld))).toEqual([true, true, true]);
        const result = await command(['clock', 'accept'], { node: nodes[0] });
        expect(await Promise.all(nodes.map(isHeld))).toEqual([false, false, true]);
        expect(result).toMatchObject({ code: 0, error: expect.stringContaining('node 3 did not accept') });
      } finally {
        await Promise.all(nodes.map((node) => node.stop()));
      }
    }),
  120_000,
);

test('deletion resumes automatically when the clock is corrected', () =>
  inFolder(async (folder) => {
    for (const [aheadMs, warnings] of [
      [0, 0],
      [2 * DAY, 1],
      [0, 0],
      [DAY / 2, 0],
    ]) {
      const node = await start(folder, aheadMs);
      expect(node.status().warnings).toHaveLength(warnings);
      await node.stop();
    }
  }));

test('records appended while the clock is years behind, as before NTP syncs, do not expire when it is corrected', () =>
  inFolder(async (folder) => {
    await (await start(folder, 0)).stop();
    const clock = { ...systemClock, shift: -20 * 365 * DAY, wall: () => systemClock.wall() + clock.shift };
    const node = await startNode(await configIn(folder, SETS), { logger: silentLogger, clock });
    const topic = await node.storage.ensureTopic('orders');
    const value = Buffer.from('precious');
    await node.storage.shard(topic, 0).append([encodeBatch([{ timestamp: 1, key: null, value, headers: [] }])]);
    clock.shift = 0;
    await waitForMaintenanceRounds(node, 5);
    expect(await offsets(node)).toMatchObject({ logStart: 0, committed: 1 });
    expect(node.status().warnings).toEqual([]);
    await node.stop();
  }));

/** Waits for `count` maintenance rounds. */
async function waitForMaintenanceRounds(node, count) {
  for (let done = 0, last = Number.POSITIVE_INFINITY; done < count;) {
    const { lastProgressMs } = node.status().loops.find(({ name }) => name === 'upkeep');
    if (lastProgressMs < last) done++;
    last = lastProgressMs;
    await new Promise((resolve) => systemClock.timer(5, resolve));
  }
}
