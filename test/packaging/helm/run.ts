/**
 * Installs docker/chart on a real Kubernetes control plane, and runs its pods as processes. Arguments select parts:
 * `values`, `plain`, `tls`, `resize`, `restore`, `upgrade`.
 */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { enterNamespaces, UNAVAILABLE } from '../../faults/chaos/namespaces.ts';
import { ControlPlane } from './control-plane.ts';
import { Kubelet } from './kubelet.ts';
import { plain } from './plain.ts';
import { Release } from './release.ts';
import { resize } from './resize.ts';
import { restore } from './restore.ts';
import { tls } from './tls.ts';
import { upgrade } from './upgrade.ts';
import { values } from './values.ts';

const PARTS = { values, plain, tls, resize, restore, upgrade };
/** Stands in for the Prometheus Operator's definition, and accepts any fields. */
const SERVICE_MONITOR = {
  metadata: { name: 'servicemonitors.monitoring.coreos.com' },
  spec: {
    group: 'monitoring.coreos.com',
    scope: 'Namespaced',
    names: { kind: 'ServiceMonitor', plural: 'servicemonitors' },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
      },
    ],
  },
};

const selected = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS);
for (const name of selected) assert.ok(Object.hasOwn(PARTS, name), `The parts are: ${Object.keys(PARTS).join(', ')}`);
if (!enterNamespaces()) {
  console.log('This suite needs root, to create network namespaces.');
  process.exit(UNAVAILABLE);
}
const folder = await mkdtemp(join(tmpdir(), 'robust-helm-'));
console.log(`data and logs in ${folder}`);
const plane = new ControlPlane(folder);
const kubelet = new Kubelet(plane, folder);
await plane.start();
await plane.api('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', SERVICE_MONITOR);
await plane.run('kubectl', ['wait', '--for=condition=Established', `crd/${SERVICE_MONITOR.metadata.name}`]);
const done = new AbortController();
const syncing = kubelet.run(done.signal);
for (const name of selected) {
  await plane.api('POST', '/api/v1/namespaces', { metadata: { name } });
  await PARTS[name](new Release(plane, kubelet, name), folder);
}
done.abort();
await syncing;
await plane.stop();
await rm(folder, { recursive: true });
