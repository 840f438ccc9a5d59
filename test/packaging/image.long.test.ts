/** Starts nodes with the settings of the image and the Compose files, on loopback and without a Docker engine. */
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { nodeConfig } from '../../server/src/node/node-config.ts';
import { inFolder, OPEN_HOST } from '../../server/test/support/node-fixture.ts';
import { TLS } from '../support/dial.ts';
import { freePorts } from '../support/free-port.ts';
import { ROOT } from '../support/root.ts';
import { IMAGE_ENV, instruction } from '../support/server-image.ts';
import { ServerProcess } from '../support/server-process.ts';

const configOf = (text, env = {}) =>
  inFolder((cwd) => {
    writeFileSync(join(cwd, 'robust.yaml'), text);
    return nodeConfig({ env: { ...IMAGE_ENV, ...env }, cwd, file: 'robust.yaml' });
  });
const hostsOf = ({ admin, brokers }) => [admin.host, ...brokers.map(({ config }) => config.host)];

test.each([
  '{}',
  'log: { level: warn }',
  'access: { external: read }',
  'admin: { port: 9700, insecure: true }',
  'brokers: { mqtt: { listeners: [{ host: 0.0.0.0, port: 1884 }] } }',
])('the image requires a login with the file %s', async (text) => {
  const config = await configOf(text);
  expect([config.access.anonymous, config.data, ...hostsOf(config)]).toEqual([
    'refused',
    '/data',
    ...Array(3).fill('0.0.0.0'),
  ]);
});

test("the user's file and variables override the image, but the file cannot move the data", async () => {
  const file = `
    data: /volume
    access: { anonymous: read }
    admin: { host: 127.0.0.1 }
    brokers: { mqtt: { insecure: true }, kafka: { host: 127.0.0.2 } }`;
  const config = await configOf(file, { ROBUST_BROKERS__MQTT__HOST: '10.0.0.1' });
  expect([config.access.anonymous, config.data]).toEqual(['read', '/data']);
  expect(hostsOf(config)).toEqual(['127.0.0.1', '10.0.0.1', '127.0.0.2']);
});

test('turning logins off in the image needs insecure on each port', async () => {
  await expect(configOf('{}', { ROBUST_ACCESS__ANONYMOUS: 'admin' })).rejects.toThrow(/`insecure: true` to admin/);
  const [, file] = /^```yaml\n(.*?)^```/ms.exec(readFileSync(join(ROOT, 'docker/README.md'), 'utf8'));
  expect((await configOf(file)).access.anonymous).toBe('admin');
});

test.each([
  ['/etc/base.yaml', /ROBUST_BASE_CONFIG: it must be a map/],
  ['{ admin: { prot: 1 } }', /ROBUST_BASE_CONFIG: admin.prot/],
])('the base configuration %s is refused', async (base, message) => {
  await expect(configOf('{}', { ROBUST_BASE_CONFIG: base })).rejects.toThrow(message);
});

test.each([
  ['on another port', {}],
  ['with TLS', { tls: TLS }],
  ['with mutual TLS', { tls: { ...TLS, clientAuthorities: join(ROOT, 'test/support/certificates/authority.pem') } }],
])('the health check passes while a node runs %s, and fails once it is gone', (_, admin) =>
  inFolder(async (data) => {
    const [, ...words] = JSON.parse(instruction('HEALTHCHECK').replace(/^.* CMD /, ''));
    const command = words.map((word) => word.replace(/^\/app/, join(ROOT, 'docker')));
    const check = () => spawnSync(process.execPath, command, { env: { ROBUST_DATA: data } }).status;
    const sets = Object.entries(admin).map(([name, value]) => `admin.${name}=${JSON.stringify(value)}`);
    const node = new ServerProcess({ data, sets });
    try {
      await node.ready();
      expect(check()).toBe(0);
    } finally {
      await node.kill();
    }
    expect(check()).toBe(1);
  }),
);

test('secrets are generated once, and differ between installations', () =>
  inFolder(async (folder) => {
    const create = (name) => {
      createSecrets(join(folder, name));
      const files = ['admin-password', 'monitor-password', 'token', 'node.key'];
      return files.map((file) => readFileSync(join(folder, name, file), 'utf8'));
    };
    const first = create('one');
    expect(create('one')).toEqual(first);
    expect(new Set([...first, ...create('two')]).size).toBe(8);
    expect(statSync(join(folder, 'one')).mode & 0o777).toBe(0o700);
  }));

test("Compose's node refuses anonymous clients, and its Prometheus gets metrics but no records", () =>
  withCompose('compose.yaml', ['node'], async ([get], secret) => {
    const [{ basic_auth: login }] = parse(readDocker('prometheus.yml')).scrape_configs;
    const name = login.password_file.replace('/run/secrets/', '');
    expect(parse(readDocker('compose.yaml')).services.prometheus.secrets).toEqual([name]);
    const prometheus = `${login.username}:${secret(name)}`;
    expect((await get('/metrics')).status).toBe(401);
    expect((await get('/metrics', prometheus)).status).toBe(200);
    expect((await get('/api/v1/topics/mqtt/records', prometheus)).status).toBe(403);
    expect((await get('/api/v1/users', `admin:${secret('admin-password')}`)).status).toBe(200);
  }));

test("Compose's three nodes form a cluster with TLS, and refuse anonymous clients", () =>
  withCompose('compose.cluster.yaml', ['one', 'two', 'three'], async (nodes, secret) => {
    expect(readDocker('cluster.yaml') + readDocker('compose.cluster.yaml')).not.toMatch(/insecure/i);
    for (const get of nodes) {
      const states = async () =>
        (await (await get('/api/v1/cluster', `admin:${secret('admin-password')}`)).json()).nodes?.map((n) => n.state);
      await expect.poll(states).toEqual(['up', 'up', 'up']);
      expect((await get('/api/v1/topics')).status).toBe(401);
    }
  }));

const readDocker = (name) => readFileSync(join(ROOT, 'docker', name), 'utf8');
const createSecrets = (folder) => execFileSync(join(ROOT, 'docker/create-secrets.sh'), [folder]);

/** Runs the services as processes, with local paths and ports, and a local engine in place of MinIO. */
function withCompose(file, names, run) {
  return inFolder(async (folder) => {
    createSecrets(join(folder, 'secrets'));
    const ports = await freePorts(2 * names.length);
    const portOf = (name, port) => ports[2 * names.indexOf(name) + (port === '9645' ? 0 : 1)];
    const localized = (text) =>
      text
        .replaceAll('/run/secrets', join(folder, 'secrets'))
        .replaceAll('HOST: 0.0.0.0', `HOST: '"${OPEN_HOST}"'`)
        .replaceAll('0.0.0.0', `"${OPEN_HOST}"`)
        .replaceAll(/\b(one|two|three):(964[56])/g, (_, name, port) => `127.0.0.1:${portOf(name, port)}`)
        .replaceAll(/\$\{\w+:-([^}]*)\}/g, '$1')
        .replace(/use: s3\n.*\n.*bucket: robust/, 'use: local-file');
    const { services, secrets } = parse(localized(readDocker(file)), { merge: true });
    const servers = names.map((name) => {
      const { environment, volumes, secrets: mounted } = services[name];
      const text = readDocker(volumes.find((volume) => volume.includes(':/etc/robust.yaml')).split(':')[0]);
      const config = join(folder, `${name}.yaml`);
      writeFileSync(config, localized(text));
      for (const [, used] of `${localized(text)} ${Object.values(environment)}`.matchAll(/secrets\/([\w.-]+)/g))
        expect(mounted.includes(used) && secrets[used].file).toBe(`./secrets/${used}`);
      const env = { ROBUST_BASE_CONFIG: localized(IMAGE_ENV.ROBUST_BASE_CONFIG), ...environment };
      const sets =
        names.length > 1 ? [`cluster.port=${portOf(name, '9645')}`, `meta.port=${portOf(name, '9646')}`] : [];
      return new ServerProcess({ data: join(folder, name), config, env, sets, amqp: names.length === 1 });
    });
    try {
      await Promise.all(servers.map((server) => server.ready()));
      const getters = servers.map(
        ({ ports }) =>
          (path, login) =>
            fetch(`http://127.0.0.1:${ports.admin}${path}`, {
              headers: login ? { authorization: `Basic ${btoa(login)}` } : {},
            }),
      );
      await run(getters, (name) => readFileSync(join(folder, 'secrets', name), 'utf8').trim());
    } finally {
      await Promise.all(servers.map((server) => server.kill()));
    }
  });
}
