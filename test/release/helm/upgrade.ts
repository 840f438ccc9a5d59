import assert from 'node:assert/strict';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { until } from '../../support/wait.ts';
import { Clients } from './clients.ts';
import { CHART, NAME, type Release } from './release.ts';
import { report } from './steps.ts';

const CACHE = process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq');
const RELEASED_CHART = join(CACHE, 'releases/a633bc55/docker/chart');
const VALUES = {
  members: { minReadySeconds: 3 },
  amqp: { enabled: true },
  // the long timeout lets a crashed broker return before the cluster has given up on it
  config: 'storage: { internalShards: 2 }\nnode: { failureTimeoutMs: 15000 }\n',
};

/** Upgrades from the released chart, whose brokers are a Deployment. All pods run on one machine. */
export async function upgrade(release: Release): Promise<void> {
  const { plane, kubelet, namespace, host } = release;
  kubelet.onlyMachine = 'laptop';
  await plane.api('POST', '/api/v1/nodes', { metadata: { name: kubelet.onlyMachine } });
  release.chart = RELEASED_CHART;
  await release.apply(VALUES);
  await release.settled(2);
  const clients = new Clients({ host, password: (await plane.secret(namespace, `${NAME}-admin`)).password });
  await release.command('topic', 'create', 'orders', '--shards', '3');
  await clients.write('released');
  release.chart = CHART;
  await clients.writeDuring(async () => {
    assert.match(await release.apply({ image: { tag: 'next' } }, '--reuse-values'), /brokers are a Deployment/);
    await release.settled(2);
  });
  for (const { pod } of kubelet.pods.values()) assert.equal(pod.spec.containers[0].image, 'robustmq/server:next');
  report('one upgrade with the released values updates every pod, while a producer writes');

  await switchToStatefulSet(release, clients);
  const names = [0, 1].map((n) => `${NAME}-brokers-${n}.${NAME}-brokers.${namespace}.svc.cluster.local:9092`);
  assert.deepEqual(await clients.brokers(), names);

  assert.match(await release.command('status'), /TOO_FEW_MACHINES.*members 1, 2, 3 all run on machine laptop/);
  report('members on one machine work, with a warning');

  await crashBroker(release, clients);
  assert.deepEqual(await clients.brokers(), names);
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
