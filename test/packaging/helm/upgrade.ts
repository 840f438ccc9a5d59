import assert from 'node:assert/strict';
import { join } from 'node:path';
import { until } from '../../support/wait.ts';
import { Clients } from './clients.ts';
import { RELEASED } from './container.ts';
import { CHART, NAME, type Release } from './release.ts';
import { checkNodeTls, report, scrape } from './steps.ts';

const VALUES = {
  image: { tag: RELEASED.tag },
  members: { minReadySeconds: 3 },
  brokers: { kind: 'Deployment', minReadySeconds: 3 },
  amqp: { enabled: true },
  serviceMonitor: { enabled: true },
  // the long timeout lets a crashed broker return before the cluster has given up on it
  config: 'storage: { internalShards: 2 }\nnode: { failureTimeoutMs: 15000 }\n',
};

/**
 * Upgrades from the released chart and image, with brokers as a Deployment and no TLS between nodes. All pods run on
 * one machine.
 */
export async function upgrade(release: Release): Promise<void> {
  const { plane, kubelet, namespace, host } = release;
  kubelet.onlyMachine = 'laptop';
  await plane.api('POST', '/api/v1/nodes', { metadata: { name: kubelet.onlyMachine } });
  release.chart = join(RELEASED.folder, 'docker/chart');
  await release.apply(VALUES);
  await release.settled(2);
  const clients = new Clients({ host, password: (await plane.secret(namespace, `${NAME}-admin`)).password });
  await release.command('topic', 'create', 'orders', '--shards', '3');
  await clients.write('released');
  release.chart = CHART;
  await assert.rejects(release.apply({}, '--reuse-values'), /tls.nodes=generated.*tls.nodes=insecure/);
  await clients.writeDuring(async () => {
    const values = { image: { tag: 'next' }, tls: { nodes: 'insecure' } };
    assert.match(await release.apply(values, '--reuse-values'), /brokers are a Deployment/);
    await release.settled(2);
  });
  for (const { pod } of kubelet.pods.values()) assert.equal(pod.spec.containers[0].image, 'robustmq/server:next');
  await scrape(release);
  report('an upgrade that keeps the nodes without TLS updates every pod, while a producer writes');

  await switchToStatefulSet(release, clients);
  const names = [0, 1].map((n) => `${NAME}-brokers-${n}.${NAME}-brokers.${namespace}.svc.cluster.local:9092`);
  assert.deepEqual(await clients.brokers(), names);

  assert.match(await release.command('status'), /TOO_FEW_MACHINES.*members 1, 2, 3 all run on machine laptop/);
  report('members on one machine work, with a warning');

  await crashBroker(release, clients);
  assert.deepEqual(await clients.brokers(), names);
  await switchToTls(release, clients);
  await release.uninstall();
  kubelet.onlyMachine = undefined;
}

/** Runs the commands that the chart prints. */
async function switchToStatefulSet(release: Release, clients: Clients): Promise<void> {
  const apply = () => release.apply({ brokers: { kind: 'StatefulSet' } }, '--reuse-values');
  const follow = (output: string, verb: string) => {
    const command = output.match(new RegExp(`kubectl (.* ${verb} deployment .*)`));
    assert.ok(command, output);
    return release.plane.run('kubectl', command[1].split(' '));
  };
  const known = await clients.brokers();
  await clients.writeDuring(async () => {
    await follow(await apply().catch(String), 'annotate');
    const notes = await apply();
    await release.settled(4);
    for (const address of known) assert.equal((await clients.brokers(address)).length, 4);
    await follow(notes, 'delete');
    await release.settled(2);
  });
  await clients.check();
  report('in a switch to a StatefulSet, clients learn the new names at the addresses that they knew');
}

async function crashBroker(release: Release, clients: Clients): Promise<void> {
  const listed = async () => (await release.status()).nodes.filter(({ state }) => state !== 'removed').length;
  await clients.write('before-crash');
  await clients.writeDuring(async () => {
    const before = await listed();
    await release.kubelet.crash(release.pods('broker')[0]);
    await until('both nodes of the broker to be listed', async () => (await listed()) === before + 1);
    await until('the former node to be down, and the new one up', async () => {
      const brokers = (await release.status()).nodes.filter(({ isDisposable }) => isDisposable);
      return brokers.at(-1).state === 'up' && brokers.some(({ state }) => state === 'down');
    });
    await release.settled(2);
  });
  await clients.check();
  report('a killed broker returns with the same name and address while its former node is listed');
}

/** Runs the command that the chart prints. */
async function switchToTls(release: Release, clients: Clients): Promise<void> {
  await clients.write('before-tls');
  const notes = await release.apply({ tls: { nodes: 'generated' } }, '--reuse-values');
  const command = notes.match(/kubectl (.* delete pod .*)/);
  assert.ok(command, notes);
  await release.plane.run('kubectl', command[1].split(' '));
  await release.settled(2);
  await checkNodeTls(release);
  await clients.check();
  assert.doesNotMatch(await release.apply({ tls: { nodes: '' } }, '--reuse-values'), /delete pod/);
  report('a cluster switches to TLS between nodes with one restart, and keeps its data');
}
