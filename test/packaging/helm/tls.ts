import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Clients } from './clients.ts';
import { NAME, type Release } from './release.ts';
import { firstUse, fullRestart, report, scaleToZero } from './steps.ts';

/** YAML would read this as a number. */
const PASSWORD = '012345678901';
const VALUES = {
  members: { minReadySeconds: 0 },
  auth: { token: { existingSecret: 'own', key: 'a.token' }, adminPassword: { existingSecret: 'own', key: '123' } },
  tls: { clientSecret: 'client-tls', nodeSecret: 'node-tls' },
  amqp: { enabled: true },
  kafka: { external: { enabled: true } },
  serviceMonitor: { enabled: true },
  envFrom: [{ secretRef: { name: 'settings' } }],
};

/** Existing secrets, TLS on every port, and a Kafka client outside the pods' network. */
export async function tls(release: Release, folder: string): Promise<void> {
  const { plane, namespace, host } = release;
  const createSecret = (name: string, stringData: object) =>
    plane.api('POST', `/api/v1/namespaces/${namespace}/secrets`, { metadata: { name }, stringData });
  const names = [
    `DNS:${host}`,
    ...['brokers', 'members'].map((pods) => `DNS:*.${NAME}-${pods}.${namespace}.svc.cluster.local`),
    ...Array.from({ length: 100 }, (_, i) => `IP:198.51.100.${i + 1}`),
  ];
  await createSecret('client-tls', certificate(folder, 'clients', names));
  await createSecret('node-tls', certificate(folder, 'nodes', ['DNS:node']));
  await createSecret('own', { 'a.token': 'a secret of all nodes', 123: PASSWORD });
  await createSecret('settings', { ROBUST_STORAGE__INTERNAL_SHARDS: '5' });
  await release.apply(VALUES);

  const clients = new Clients({ host, password: PASSWORD, authority: join(folder, 'clients-ca.crt') });
  await firstUse(release, clients);
  assert.match(await release.command('topic', 'ls', '--internal'), /^__groups +5 /m);
  await release.command('cluster', 'balance');
  for (const { hostIP } of release.pods('broker')) await clients.checkFromOutside(`${hostIP}:9094`);
  report("a Kafka client outside reads all partitions through the machines' addresses");

  await fullRestart(release, clients);
  await scaleToZero(release, clients, VALUES);
  await release.uninstall();
}

/** Creates an authority, and a certificate that it has signed. @returns the entries of a TLS Secret */
function certificate(folder: string, name: string, names: readonly string[]): Record<string, string> {
  const create = (file: string, ...flags: string[]): void => {
    const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-keyout', `${file}.key`];
    const args = ['req', '-x509', ...key, '-subj', `/CN=${file}`, '-out', `${file}.crt`, ...flags];
    execFileSync('openssl', args, { cwd: folder, stdio: 'pipe' });
  };
  create(`${name}-ca`);
  const extensions = ['-addext', 'basicConstraints=CA:FALSE', '-addext', `subjectAltName=${names}`];
  create(name, '-CA', `${name}-ca.crt`, '-CAkey', `${name}-ca.key`, ...extensions);
  const read = (suffix: string): string => readFileSync(join(folder, name + suffix), 'utf8');
  return { 'tls.crt': read('.crt'), 'tls.key': read('.key'), 'ca.crt': read('-ca.crt') };
}
