import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { connectionTo, withStore } from '../../../server/test/support/engine-stores.ts';
import { until } from '../../support/wait.ts';
import { Clients } from './clients.ts';
import { NAME, type Release } from './release.ts';
import { report } from './steps.ts';

/** This process's address in the pod network. */
const STORE = { host: '192.0.2.254', port: 9000 };
const RESTORE = ['--set', 'restore={--latest,--old-cluster-is-gone}'];

/** Loses all volumes, and recovers as docs/reference/operations/kubernetes.md describes. */
export function restore(release: Release, folder: string): Promise<void> {
  return withStore(async (store) => {
    await using proxy = createServer((socket) =>
      pipeline(socket, connect(Number(new URL(store.endpoint).port), '127.0.0.1'), socket, () => {}),
    );
    await once(proxy.listen(STORE), 'listening');
    const config = JSON.stringify({
      storage: { internalShards: 2 },
      engines: { cold: { ...connectionTo(store), endpoint: `http://${STORE.host}:${STORE.port}`, bucket: 'archive' } },
      snapshots: { engine: 'cold', every: '10s' },
    });
    const values = {
      members: { minReadySeconds: 3 },
      brokers: { replicas: 1, minReadySeconds: 3 },
      amqp: { enabled: true },
      config,
    };
    const clients = await writeAndBackUp(release, values);
    await release.uninstall();
    await rm(join(folder, 'volumes', release.namespace), { recursive: true });
    await recover(release, values);
    await clients.check();
    await clients.write('after');
    await clients.check();
    await clients.checkSession();
    report('the members have their usual roles, and all clients continue where they stopped');
    await release.uninstall();
  });
}

async function writeAndBackUp(release: Release, values: object): Promise<Clients> {
  const { plane, namespace, host } = release;
  await release.apply(values, '--set', 'members.replicas=1');
  await release.settled(1, 1);
  const clients = new Clients({ host, password: (await plane.secret(namespace, `${NAME}-admin`)).password });
  await release.command('topic', 'create', 'orders', '--shards', '3');
  await clients.subscribe();
  await clients.write('consumed');
  await clients.check();
  await clients.write('unread');
  const writtenAt = Date.now();
  await assert.rejects(release.apply(values, ...RESTORE), /restore needs a new installation/);
  await until('a snapshot of all records', async () => {
    const listed = await release.command('snapshot', 'ls', '-c', '/etc/robustmq/config/robust.yaml', '--json');
    return JSON.parse(listed).snapshots.some(({ takenAt }) => Date.parse(takenAt) > writtenAt);
  });
  report('the cluster backs itself up, and refuses a restore while it is installed');
  return clients;
}

async function recover(release: Release, values: object): Promise<void> {
  await release.apply(values, ...RESTORE);
  await release.settled(0);
  report('the first member restores the snapshot, and the empty ones join it');
  const first = release.pods('member').find(({ pod }) => pod.metadata.name.endsWith('-0'));
  await release.kubelet.crash(first);
  await until('the records to reach the journal', async () => {
    const status = await first.container.exec('robust-server', 'cluster', 'status', '--json').catch(() => '{}');
    return JSON.parse(status).onlyCopies?.length === 0;
  });
  report('it restarts without a second restore, and its records move to the journal');
  await release.apply(values);
  await release.settled(1);
}
