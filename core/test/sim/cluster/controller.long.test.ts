import { expect, it } from 'vitest';
import { SimCluster } from './sim-cluster.ts';

/** Runs a scenario on a virtual clock, with three members that have these roles. */
async function simulate(roles, scenario) {
  const cluster = new SimCluster(1);
  const controller = async () => (await cluster.status(1)).controller;
  const violations = await cluster.run(async () => {
    await cluster.bootstrap(3, { roles });
    await scenario(cluster, controller);
  });
  expect(violations).toEqual([]);
}

it('a broker that is the controller still detects failures after it has started a new session', () =>
  simulate(['meta', 'journal'], async (cluster, controller) => {
    const broker = await cluster.join({ roles: ['broker'] });
    const members = [1, 2, 3].map((node) => cluster.machines.get(node).process);
    await cluster.pause(2000);
    for (const member of members) member.pause();
    await cluster.pause(10_000);
    for (const member of members) member.resume();
    await cluster.pause(5000);
    expect(await controller()).toBe(broker);

    // a drain changes the broker's row, so its next heartbeat starts a new session
    await cluster.join({ roles: ['broker'] });
    await cluster.ask(1, (storage) => storage.cluster.drain(broker));
    await cluster.pause(5000);
    cluster.kill(3);
    await cluster.pause(10_000);
    expect(await cluster.nodeStatus(3, 1)).toMatchObject({ state: 'down' });
  }));

it.each([0, 300, 1100])('a node that pauses %i ms after its start declares no other node down', (ms) =>
  simulate(['meta', 'broker', 'journal'], async (cluster, controller) => {
    await cluster.ask(1, (storage) => storage.createTopic('t', { overrides: { shards: 6 } }));
    const before = await controller();
    const node = await cluster.join({ roles: ['meta', 'broker', 'journal'] });
    const { process, metric } = cluster.machines.get(node);
    await cluster.pause(ms);
    process.pause();
    await cluster.pause(10_000);
    process.resume();
    await cluster.pause(5000);
    expect([await controller(), metric('robust_cluster_failovers_total')]).toEqual([before, 0]);
  }),
);
