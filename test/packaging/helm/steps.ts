/** The steps that run both with and without TLS. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import type { Clients } from './clients.ts';
import { NAME, type Release } from './release.ts';

export function report(what: string): void {
  console.log(`ok after ${Math.round(process.uptime())} s: ${what}`);
}

export async function firstUse(release: Release, clients: Clients): Promise<void> {
  await release.settled(2);
  await release.command('topic', 'create', 'orders', '--shards', '3');
  await clients.subscribe();
  await clients.write('first');
  await clients.check();
  await scrape(release);
  report('Kafka, MQTT and AMQP clients work, and the ServiceMonitor can scrape every pod but read no record');
}

/** Both ports between nodes present the generated certificate. */
export async function checkNodeTls({ plane, kubelet, namespace }: Release): Promise<void> {
  const secret = await plane.secret(namespace, `${NAME}-node-certificate`);
  const tls = { ca: secret['ca.crt'], cert: secret['tls.crt'], key: secret['tls.key'], servername: 'robustmq-node' };
  for (const { podIP: host, pod } of kubelet.pods.values())
    for (const port of pod.metadata.name.includes('-members-') ? [9645, 9646] : [9645]) {
      const socket = connect({ host, port, ...tls });
      await once(socket, 'secureConnect');
      socket.destroy();
    }
  report('the nodes use the generated certificate');
}

export async function fullRestart(release: Release, clients: Clients): Promise<void> {
  const addresses = (): string[] => [...release.kubelet.pods.values()].map(({ podIP }) => podIP);
  await clients.write('before-restart');
  const before = addresses();
  await release.kubelet.powerOff();
  await release.settled(2);
  assert.ok(addresses().every((address) => !before.includes(address)));
  await clients.check();
  report('all pods are killed, and return at new addresses with all data');
}

export async function scaleToZero(release: Release, clients: Clients, values: object): Promise<void> {
  const brokers = release.pods('broker').length;
  await clients.write('before-zero');
  const { nodes: before } = await release.status();
  await release.apply(values, '--set', 'brokers.replicas=0');
  await release.settled(0);
  const listed = (nodes) => nodes.filter(({ state }) => state !== 'removed').length;
  assert.equal(listed((await release.status()).nodes), listed(before) - brokers, 'stopped brokers remove themselves');
  await release.apply(values, '--set', 'brokers.replicas=1');
  await release.settled(1);
  await clients.check();
  await clients.checkSession();
  report('brokers scale to zero and back, with all data');
}

/** Requests the metrics as the ServiceMonitor tells Prometheus to. */
export async function scrape({ plane, kubelet, namespace }: Release): Promise<void> {
  const monitors = `/apis/monitoring.coreos.com/v1/namespaces/${namespace}/servicemonitors`;
  const { selector, endpoints } = (await plane.api('GET', `${monitors}/${NAME}`)).spec;
  const [{ port, path, scheme, basicAuth, tlsConfig }] = endpoints;
  const read = async ({ name, key }): Promise<string> => (await plane.secret(namespace, name))[key];
  const auth = `${await read(basicAuth.username)}:${await read(basicAuth.password)}`;
  const tls = tlsConfig && { servername: tlsConfig.serverName, ca: await read(tlsConfig.ca.secret) };
  const labels = [
    ...Object.entries(selector.matchLabels).map((label) => label.join('=')),
    ...selector.matchExpressions.map(({ key, values }) => `${key} in (${values})`),
  ];
  // an EndpointSlice has the labels of its Service
  const slices = `/apis/discovery.k8s.io/v1/namespaces/${namespace}/endpointslices`;
  const { items } = await plane.api('GET', `${slices}?labelSelector=${encodeURIComponent(labels.join())}`);
  const targets = items.flatMap((slice) =>
    slice.endpoints.map(({ addresses: [host] }) => ({
      host,
      port: slice.ports.find(({ name }) => name === port).port,
    })),
  );
  assert.equal(targets.length, kubelet.pods.size);
  const get = async (target: object, path: string) =>
    (await once((scheme === 'https' ? https : http).get({ ...target, path, auth, ...tls }), 'response'))[0];
  let all = '';
  for (const target of targets) {
    const metrics = await text(await get(target, path));
    assert.match(metrics, /^robust_ready [01]$/m);
    assert.match(metrics, /^robust_memory_total_bytes 1073741824$/m);
    all += metrics;
    const refused = await get(target, '/api/v1/topics/orders/records');
    assert.equal(refused.statusCode, 403, await text(refused));
  }
  assert.match(all, /topic="orders"/);
}
