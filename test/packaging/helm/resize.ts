import assert from 'node:assert/strict';
import { until } from '../../support/wait.ts';
import { Clients } from './clients.ts';
import { NAME, type Release } from './release.ts';
import { report } from './steps.ts';

const valuesFor = (replicas: number) => ({
  members: { replicas, minReadySeconds: 3 },
  brokers: { replicas: 1 },
  amqp: { enabled: true },
  config: 'storage: { internalShards: 2 }\n',
});

/** Goes from three members to five and back, with the commands of docs/reference/operations/kubernetes.md. */
export async function resize(release: Release): Promise<void> {
  const { plane, namespace, host } = release;
  await release.apply(valuesFor(3));
  await release.settled(1);
  const clients = new Clients({ host, password: (await plane.secret(namespace, `${NAME}-admin`)).password });
  await release.command('topic', 'create', 'orders', '--shards', '3');
  await clients.write('three');

  await release.apply(valuesFor(5));
  await release.settled(1, 5);
  await clients.check();
  report('two more members join and vote');

  await clients.write('five');
  for (const ordinal of [4, 3]) await retire(release, ordinal);
  await release.apply(valuesFor(3));
  await release.settled(1);
  await clients.check();
  report('two members are decommissioned and removed, and all data remains');
  await release.uninstall();
}

async function retire(release: Release, ordinal: number): Promise<void> {
  const kubectl = (...args: string[]) => release.plane.run('kubectl', [...args, '-n', release.namespace]);
  const pod = `${NAME}-members-${ordinal}`;
  const [, id] = new RegExp(`^(\\d+) +${pod}\\.`, 'm').exec(await release.command('cluster', 'members')) ?? [];
  assert.ok(id, `no node has the address of ${pod}`);
  await release.command('cluster', 'drain', id, '--decommission');
  await kubectl('scale', `statefulset/${NAME}-members`, `--replicas=${ordinal}`);
  await until(`${pod} to stop`, () => release.pods('member').length === ordinal);
  await release.command('cluster', 'remove', id, '--machine-is-off');
  await kubectl('delete', 'pvc', `data-${pod}`);
}
