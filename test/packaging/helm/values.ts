import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse, parseAllDocuments } from 'yaml';
import { CHART, type Release } from './release.ts';
import { report } from './steps.ts';

const ALL_OPTIONS = {
  fullnameOverride: 'no',
  image: { tag: '1.10', pullSecrets: ['123'] },
  members: { replicas: 5, storage: { className: 'true' }, nodeSelector: { disk: 'on' }, podAnnotations: { a: '1' } },
  brokers: {
    autoscaling: { enabled: true },
    tolerations: [{ operator: 'Exists' }],
    affinity: { nodeAffinity: {} },
    podLabels: { team: '1' },
    priorityClassName: 'system-cluster-critical',
  },
  zones: { enabled: true },
  auth: { anonymous: 'write', monitorPassword: { existingSecret: '1', key: '2' } },
  tls: { nodes: 'insecure' },
  service: { type: 'NodePort', annotations: { b: '{{ .Release.Name }}' } },
  kafka: { external: { enabled: true, hostPort: false, host: '{podIPDashed}.example.com' } },
  serviceMonitor: { enabled: true, existingSecret: 'reader', labels: { release: '007' } },
  extraVolumes: [{ name: 'extra', emptyDir: {} }],
  extraVolumeMounts: [{ name: 'extra', mountPath: '/extra' }],
  serviceAccountName: 'null',
};

const REFUSED: readonly (readonly [values: object, message: RegExp])[] = [
  [{ member: { replicas: 3 } }, /'member' not allowed/],
  [{ members: { replicas: 2 } }, /members\/replicas/],
  [{ brokers: { replicas: -1 } }, /brokers\/replicas/],
  [{ env: { PORT: 1 } }, /env\/PORT/],
  [{ config: { log: { level: 'debug' } } }, /config.*want string/],
  [{ config: 'storage: [oops' }, /text of a robust.yaml/],
  [{ config: 'defaults: { engine: local }' }, /brokers have no disk/],
  [{ config: 'access: { anonymous: refused }', auth: { anonymous: 'read' } }, /Set only auth.anonymous/],
  [{ tls: { nodeSecret: 'own', nodes: 'insecure' } }, /not both/],
  [{ auth: { token: { existingSecret: 'own' } } }, /new certificates.*Set tls.nodeSecret/],
  [
    { auth: { token: { existingSecret: 'own' } }, tls: { nodeSecret: 'own' }, serviceMonitor: { enabled: true } },
    /Set auth.monitorPassword.existingSecret/,
  ],
  [{ brokers: { autoscaling: { enabled: true, minReplicas: 12 } } }, /must not exceed maxReplicas/],
  [{ brokers: { resources: { limit: { memory: '1Gi' } } } }, /'limit' not allowed/],
  [{ kafka: { external: { host: 'kafka.example.com' } } }, /each broker needs its own address/],
  [{ kafka: { external: { port: 9092 } } }, /another listener uses/],
  [{ kafka: { external: { enabled: true, hostPort: false } } }, /must contain \{podIP\}/],
];

const requesting = (memory: string | number | null) => ({ brokers: { resources: { requests: { memory } } } });
const MEMORY_TOTALS: readonly (readonly [values: object, brokersAndMembers: readonly number[]])[] = [
  [{}, [2 ** 30, 2 ** 30]],
  [requesting('1.5Gi'), [1.5 * 2 ** 30, 2 ** 30]],
  [requesting('4G'), [4e9, 2 ** 30]],
  [requesting(2e9), [2e9, 2 ** 30]],
  [requesting('128Mi'), [2 ** 30]],
  [requesting(null), [2 ** 30]],
  [{ brokers: { resources: { limits: { memory: '4Gi' } } } }, [2 ** 30]],
  [{ config: 'memory: { totalBytes: 2GiB }' }, []],
  [{ env: { ROBUST_MEMORY__TOTAL_BYTES: '3000000000' } }, [3e9, 3e9]],
];

const OLD_PAUSES = ['initialDelaySeconds: 30', 'successThreshold: 9'];
const PAUSES: readonly (readonly [kubernetes: string, values: object, probeFields: readonly string[]])[] = [
  ['1.27.0', {}, OLD_PAUSES],
  ['v1.33.4-eks-1', {}, OLD_PAUSES],
  ['1.33.4', { brokers: { replicas: 1, autoscaling: { enabled: true } } }, OLD_PAUSES],
  ['1.33.4', { brokers: { replicas: 1 }, members: { minReadySeconds: 3600 } }, ['successThreshold: 31']],
  ['1.33.4', { brokers: { kind: 'Deployment' }, members: { minReadySeconds: 0 } }, []],
  ['1.34.3', {}, []],
];

/** What the chart renders, checked by the API server without starting pods. */
export async function values({ plane, namespace }: Release): Promise<void> {
  const render = (given: object, ...flags: string[]): Promise<string> =>
    plane.run('helm', ['template', 'mq', CHART, '-n', namespace, '-f', '-', ...flags], JSON.stringify(given));
  await plane.run('helm', ['lint', '--strict', CHART]);
  const manual = readFileSync(join(CHART, '../../docs/reference/operations/kubernetes.md'), 'utf8');
  const examples = [...manual.matchAll(/^```yaml\n(.*?)^```/gms)].map(([, yaml]) => parse(yaml));
  assert.ok(examples.length > 0);
  for (const given of [{}, ALL_OPTIONS, ...examples])
    await plane.run('kubectl', ['apply', '--dry-run=server', '--validate=strict', '-f', '-'], await render(given));
  for (const kind of ['StatefulSet', 'Deployment']) {
    const rendered = await render({ ...ALL_OPTIONS, brokers: { ...ALL_OPTIONS.brokers, kind } });
    const objects = parseAllDocuments(rendered).map((document) => document.toJS());
    const ofKind = (wanted: string) => objects.find((object) => object?.kind === wanted);
    const target = ofKind('HorizontalPodAutoscaler').spec.scaleTargetRef;
    const workloads = objects.filter((object) => object?.spec?.template && object.metadata.name === target.name);
    assert.deepEqual(
      [target, ...workloads].map((object) => object.kind),
      [kind, kind],
    );
    const [{ spec }] = workloads;
    assert.equal(spec.replicas, undefined, 'an upgrade must not reset the autoscaler');
    assert.equal(spec.template.metadata.labels.team, '1');
    assert.equal(spec.template.spec.priorityClassName, 'system-cluster-critical');
    assert.equal(spec.template.spec.containers[0].livenessProbe.httpGet.path, '/livez');
    assert.equal(ofKind('ServiceMonitor').metadata.labels.release, '007');
  }
  for (const [given, expected] of MEMORY_TOTALS) {
    const found = (await render(given)).matchAll(/"ROBUST_MEMORY__TOTAL_BYTES", value: "(\d+)"/g);
    const totals = Array.from(found, ([, bytes]) => Number(bytes));
    assert.deepEqual(totals, expected, JSON.stringify(given));
  }
  for (const [version, given, expected] of PAUSES) {
    const rendered = await render(given, '--kube-version', version);
    assert.deepEqual(rendered.match(/(initialDelaySeconds|successThreshold): .*/g) ?? [], expected, version);
  }
  for (const [given, message] of REFUSED) await assert.rejects(render(given), message);
  report("the API server accepts all options and the manual's examples, and invalid values are refused");
}
