import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { until } from '../../support/wait.ts';
import { Clients } from './clients.ts';
import { pathOf } from './kubelet.ts';
import { NAME, type Release } from './release.ts';
import { checkNodeTls, firstUse, fullRestart, report, scaleToZero } from './steps.ts';

/** Helm, YAML, Kubernetes or a shell could each take a part of this for their own syntax. */
const TEXT = '{{ .Release.Name }} $(POD_IP) $$ $HOME "a": \'b\' #c\n0123';
const VALUES = {
  members: { minReadySeconds: 3 },
  brokers: { minReadySeconds: 3 },
  amqp: { enabled: true },
  rocketmq: { enabled: true },
  serviceMonitor: { enabled: true },
  config: '# {{ .Release.Name }}\nstorage: { internalShards: 4 }\n',
  env: { TEXT, NUMBER: '1e3' },
};

/** Generated secrets and no TLS for clients, in a namespace that enforces the restricted Pod Security Standard. */
export async function plain(release: Release): Promise<void> {
  const { plane, namespace, host } = release;
  await plane.run('kubectl', ['label', 'namespace', namespace, 'pod-security.kubernetes.io/enforce=restricted']);
  assert.ok((await release.apply(VALUES)).includes(host));
  const names = ['admin', 'token', 'monitor', 'node-certificate'];
  const secrets = () => Promise.all(names.map((name) => plane.secret(namespace, `${NAME}-${name}`)));
  const generated = await secrets();
  const clients = new Clients({ host, password: generated[0].password });
  await firstUse(release, clients);
  await checkContainers(release);
  await checkNodeTls(release);

  const changed = { ...VALUES, config: `${VALUES.config}log: { format: json }\n` };
  await clients.write('before-update');
  const known = await clients.brokers();
  await clients.writeDuring(() => rollingUpdate(release, changed));
  // an idle Java client before 4.0 tries only the addresses that it knew
  for (const address of known) assert.deepEqual(await clients.brokers(address), known);
  await clients.check();
  report('a rolling update replaces one member at a time and keeps the names of brokers, while a producer writes');

  await evict(release);
  await assert.rejects(release.apply(changed, '--set', 'members.replicas=1'), /cannot be lowered/);
  await fullRestart(release, clients);
  await scaleToZero(release, clients, changed);

  await clients.write('before-uninstall');
  await release.uninstall();
  await release.apply(changed, '--set', 'brokers.replicas=1');
  await release.settled(1);
  await clients.check();
  assert.deepEqual(await secrets(), generated);
  report('secrets and data survive upgrades and a reinstallation');
  await release.uninstall();
}

async function checkContainers(release: Release): Promise<void> {
  for (const { container } of [release.pods('member')[0], release.pods('broker')[0]]) {
    assert.equal(await container.exec('printenv', 'TEXT', 'NUMBER'), `${TEXT}\n1e3\n`);
    assert.equal(await container.exec('cat', '/etc/robustmq/config/robust.yaml'), VALUES.config);
    assert.match(container.commandLine(), /--heap-growing-percent/);
    assert.equal(await container.exec('id', '-u'), '10001\n');
    await assert.rejects(container.exec('touch', '/etc/file'), /Read-only file system/);
  }
  assert.doesNotMatch(await release.command('status'), /TOO_FEW_MACHINES/);
  const { spec } = await release.plane.api('GET', `/api/v1/namespaces/${release.namespace}/services/${NAME}`);
  assert.equal(spec.ports.length, 6);
  for (const { port } of spec.ports) {
    const socket = connect(port, release.host);
    await once(socket, 'connect');
    socket.destroy();
  }
  assert.equal((await fetch(`http://${release.host}:9644/api/v1/topics`)).status, 401);
  report('values arrive as text, the root file system is read-only, and clients must log in');
}

async function rollingUpdate(release: Release, values: object): Promise<void> {
  const before = [...release.kubelet.pods.keys()];
  const readyAtEachStop: number[] = [];
  release.kubelet.onStop = (stopping) => {
    const members = release.pods('member');
    if (members.includes(stopping)) readyAtEachStop.push(members.filter(({ isReady }) => isReady).length);
  };
  await release.apply(values);
  await release.settled(2);
  assert.deepEqual(readyAtEachStop, [2, 2, 2]);
  assert.ok(before.every((uid) => !release.kubelet.pods.has(uid)));
}

async function evict(release: Release): Promise<void> {
  const [first, second] = release.pods('member').map(({ pod }) => pod);
  const evictPod = (pod) => {
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: pod.metadata.name } };
    return release.plane.api('POST', `${pathOf(pod)}/eviction`, eviction);
  };
  await until('the budget to allow one eviction', async () => Boolean(await evictPod(first)));
  await assert.rejects(evictPod(second), /429 .*disruption budget/);
  await until('the evicted member to stop', () => !release.kubelet.pods.has(first.metadata.uid));
  await release.settled(2);
  report('the disruption budget refuses to evict a second member');
}
