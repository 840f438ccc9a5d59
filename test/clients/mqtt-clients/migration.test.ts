/** Runs the section "From mosquitto" of the manual, and asks a real mosquitto and a node the same questions. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import mqtt from 'mqtt';
import { expect, onTestFinished, test, vi } from 'vitest';
import { BIN, ServerProcess } from '../../support/server-process.ts';
import { startMosquitto } from '../../support/servers/mosquitto.ts';

const run = promisify(execFile);
const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/reference/operations/migrating.md'), 'utf8');
const SECTION = PAGE.split(/^## /m).find((section) => section.startsWith('From mosquitto')) ?? '';
const ADMIN_PASSWORD = 'secret-of-the-admin';

const ACL = `# anonymous clients
topic read public/#
topic write public/guestbook

user hub
topic #
topic $private/#

user alice
topic readwrite house/#
topic deny house/safe/#
topic read living room/+
topic read $SYS/#
user bob
topic write house/+/lamp
topic public/news
user Zoë M
topic read #
topic deny house/safe/code
user a+b
topic read done
user alice
topic   write   living room/lamp

pattern readwrite devices/%u/#
pattern write status/%c
pattern read commands/dev-%c/+
pattern read news
pattern read done
`;
const USERS = ['hub', 'alice', 'bob', 'Zoë M', 'a+b', 'site/7', 'unlisted'];
const TOPICS = [
  ...['public/news', 'public/guestbook', 'house', 'house/hall/lamp', 'house/safe', 'house/safe/code', 'news'],
  ...['living room/lamp', 'living room/tv', '$private/x', 'status/c0', 'status/c2', 'commands/dev-c3/on'],
  ...['alice', 'bob', 'anonymous', 'Zoë M', 'site/7', 'unlisted'].map((name) => `devices/${name}/x`),
];
const passwordOf = (user) => `pä$$ of:${user}`;

test('after the import, a node answers logins, publishes and subscriptions like mosquitto', async () => {
  const site = await prepareSite();
  const node = await startNode(site, block('yaml', 'access:').replace('refused', 'none'));
  const { stdout } = await shell(site, node, block('sh', 'import mosquitto'));
  expect(stdout).toMatch(/7 created.*\n.*dry run.*\n(.*: note: .*\n)*Users: 7 created/);
  const ports = [(await startOriginal(site)).port, node.ports.mqtt];

  const logins = USERS.flatMap((user) =>
    [passwordOf(user), 'wrong', '', undefined].map((password) => [user, password]),
  );
  const admitted = await Promise.all(ports.map((port) => admittedOf(port, [...logins, ['nobody', 'x']])));
  expect(admitted).toEqual([USERS, USERS]);

  const original = await permissionsAt(ports[0]);
  const imported = await permissionsAt(ports[1], original);
  expect(imported).toEqual(original);
  expect(original.alice.reads).toEqual(expect.arrayContaining(['$SYS', 'house', 'living room/tv']));
  expect(original.anonymous.writes).toEqual(['public/guestbook', 'status/c0']);
});

test('devices move one by one over the bridge, and retained messages follow', async () => {
  const site = await prepareSite();
  const first = await startNode(site, block('yaml', 'access:'));
  await shell(site, first, block('sh', 'import mosquitto'));
  const persistence = ['persistence true', `persistence_location ${site}/`];
  const before = await startOriginal(site, persistence);
  const sensor = await client(before.port, 'hub', 'sensor');
  await sensor.publishAsync('house/hall/lamp', 'from before', { qos: 1, retain: true });
  // more than mosquitto queues by default
  const meters = Array.from({ length: 1500 }, (_, at) => `meters/${at}`);
  for (const topic of meters) await sensor.publishAsync(topic, '0', { qos: 1, retain: true });

  vi.stubEnv('BRIDGE_PASSWORD', passwordOf('robustmq'));
  onTestFinished(() => vi.unstubAllEnvs());
  await shell(site, first, block('sh', 'mosquitto_passwd'));
  await sensor.endAsync();
  await before.stop();
  const mosquitto = await startOriginal(site, [...persistence, block('conf', 'max_queued_messages')]);
  await first.stop();
  const bridge = block('yaml', 'bridges:').replace('mosquitto.example.com:1883', `127.0.0.1:${mosquitto.port}`);
  const node = await startNode(site, block('yaml', 'access:') + bridge);

  const hub = await client(node.ports.mqtt, 'hub', 'hub');
  await hub.subscribeAsync('meters/#', { qos: 1 });
  await expect.poll(() => new Set(hub.got).size).toBe(meters.length);
  const moved = await client(node.ports.mqtt, 'alice', 'moved');
  await moved.subscribeAsync('house/#', { qos: 1 });
  await expect.poll(() => moved.got).toContain('house/hall/lamp from before');
  const staying = await client(mosquitto.port, 'hub', 'staying');
  await staying.subscribeAsync('house/door', { qos: 1 });
  await staying.publishAsync('house/window', 'open', { qos: 1 });
  await expect.poll(() => moved.got).toContain('house/window open');
  await moved.publishAsync('house/door', 'shut', { qos: 1, retain: true });
  await expect.poll(() => staying.got).toEqual(['house/door shut']);

  const retained = ['house/door shut', 'house/hall/lamp from before'];
  const retainedAt = async (port) => {
    const late = await client(port, 'alice', 'late');
    await late.subscribeAsync('house/#', { qos: 1 });
    await expect.poll(() => late.got.toSorted()).toEqual(retained);
  };
  await retainedAt(mosquitto.port);
  await node.kill();
  await retainedAt((await startNode(site, block('yaml', 'access:'))).ports.mqtt);
});

test("mosquitto's certificate file needs its intermediate certificate appended, and the node warns", async () => {
  const site = await prepareSite();
  await run('bash', ['-ec', MAKE_CHAIN], { cwd: site });
  const verify = async (port) => {
    const socket = connect({ host: '127.0.0.1', port, ca: await readFile(join(site, 'root.crt')) });
    const result = await once(socket, 'secureConnect').then(
      () => 'verified',
      ({ code }) => code,
    );
    socket.destroy();
    return result;
  };
  const files = [`cafile ${site}/ca.crt`, `certfile ${site}/server.crt`, `keyfile ${site}/server.key`];
  expect(await verify((await startOriginal(site, files)).port)).toBe('verified');

  const startWith = (file) => {
    const listeners = [{ port: 0, tls: { certificate: join(site, file), key: join(site, 'server.key') } }];
    return startNode(site, block('yaml', 'access:'), [`brokers.mqtt.listeners=${JSON.stringify(listeners)}`]);
  };
  const incomplete = await startWith('server.crt');
  expect(await verify(incomplete.ports.mqtt)).toBe('UNABLE_TO_VERIFY_LEAF_SIGNATURE');
  await shell(site, incomplete, block('sh', 'fullchain.pem'));
  await incomplete.stop();
  expect(incomplete.log).toContain("holds only the server's certificate");
  const complete = await startWith('fullchain.pem');
  expect(await verify(complete.ports.mqtt)).toBe('verified');
  await complete.stop();
  expect(complete.log).not.toContain('holds only');
});

const MAKE_CHAIN = `
issue() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=$1 -keyout $1.key -out $1.crt "\${@:2}"; }
issue root
issue intermediate -CA root.crt -CAkey root.key
issue server -CA intermediate.crt -CAkey intermediate.key -addext basicConstraints=CA:FALSE \\
  -addext subjectAltName=IP:127.0.0.1 -addext 'authorityInfoAccess=caIssuers;URI:http://ca.invalid/intermediate.crt'
cat root.crt intermediate.crt > ca.crt`;

/** The section's code block in this language that contains `text`. */
function block(language, text) {
  const blocks = [...SECTION.matchAll(/^```(\w+)\n(.*?)^```/gms)];
  const found = blocks.find(([, written, code]) => written === language && code.includes(text));
  if (found === undefined) throw new Error(`the page has no ${language} block with ${text}`);
  return found[2];
}

/** A folder with mosquitto's files. The ACL has Windows line ends, and the passwords have both kinds of hash. */
async function prepareSite() {
  const site = await mkdtemp(join(tmpdir(), 'robust-migration-'));
  onTestFinished(() => rm(site, { recursive: true }));
  await writeFile(join(site, 'acl'), ACL.replaceAll('\n', '\r\n'));
  await writeFile(join(site, 'passwd'), '');
  for (const [at, user] of USERS.entries()) {
    const hash = at % 2 === 0 ? 'sha512' : 'sha512-pbkdf2';
    await run('mosquitto_passwd', ['-H', hash, '-b', 'passwd', user, passwordOf(user)], { cwd: site });
  }
  return site;
}

async function startOriginal(site, lines = []) {
  // started by root, mosquitto would otherwise change to a user that cannot read the folder
  const own = [`user ${userInfo().username}`, `password_file ${site}/passwd`, `acl_file ${site}/acl`];
  const { port, stop } = await startMosquitto([...own, ...lines]);
  let stopping: Promise<void> | undefined;
  const stopOnce = () => {
    stopping ??= stop();
    return stopping;
  };
  onTestFinished(stopOnce);
  return { port, stop: stopOnce };
}

async function startNode(site, yaml, sets = []) {
  const config = join(site, 'robust.yaml');
  await writeFile(config, yaml);
  const node = new ServerProcess({
    config,
    data: join(site, 'data'),
    sets: [`access.adminPassword=${ADMIN_PASSWORD}`, ...sets],
  });
  onTestFinished(() => node.kill());
  await node.ready();
  return node;
}

function shell(cwd, node, script) {
  const env = {
    ...process.env,
    PATH: `${dirname(BIN)}:${process.env.PATH}`,
    ROBUST_ADMIN_URL: `http://127.0.0.1:${node.ports.admin}`,
    ROBUST_USER: 'admin',
    ROBUST_PASSWORD: ADMIN_PASSWORD,
  };
  return run('bash', ['-ec', script], { cwd, env });
}

function connectAs(port, options) {
  return mqtt.connectAsync({ host: '127.0.0.1', port, protocolVersion: 5, reconnectPeriod: 0, ...options });
}

/** A client that records what it receives in `got`. */
async function client(port, username, clientId) {
  const connected = await connectAs(port, { clientId, ...(username && { username, password: passwordOf(username) }) });
  onTestFinished(() => connected.endAsync(true));
  const got = [];
  connected.on('message', (topic, payload) => got.push(`${topic} ${payload}`));
  return Object.assign(connected, { got });
}

async function admittedOf(port, logins) {
  const attempts = logins.map(([username, password]) =>
    connectAs(port, { username, password }).then(
      (connected) => connected.endAsync().then(() => [username]),
      (error) => {
        expect([0x86, 0x87]).toContain(error.code);
        return [];
      },
    ),
  );
  return (await Promise.all(attempts)).flat();
}

/**
 * The topics that each client can write and read. mosquitto delivers in order, so `done` comes last. A node
 * orders only within a topic, so this also waits for what is `expected`.
 */
async function permissionsAt(port, expected = {}) {
  const clients = new Map();
  for (const [at, user] of [undefined, ...USERS].entries())
    clients.set(user ?? 'anonymous', await client(port, user, `c${at}`));
  const permissions = {};
  for (const [name, each] of clients) {
    const writes = [];
    for (const topic of TOPICS)
      await each.publishAsync(topic, 'write', { qos: 1 }).then(
        () => writes.push(topic),
        (error) => expect(error.code).toBe(0x87),
      );
    permissions[name] = { writes };
  }
  for (const each of clients.values()) await each.subscribeAsync(['#', '$private/#', '$SYS/#'], { qos: 1 });
  for (const topic of [...TOPICS, 'done']) await clients.get('hub').publishAsync(topic, 'read', { qos: 1 });
  for (const [name, { got }] of clients) {
    const topicOf = (text) => (text.startsWith('$SYS/') ? ['$SYS'] : text.endsWith(' read') ? [text.slice(0, -5)] : []);
    const reads = () => [...new Set(got.flatMap(topicOf))].toSorted();
    await expect.poll(reads, { message: name }).toEqual(expect.arrayContaining(expected[name]?.reads ?? ['done']));
    permissions[name].reads = reads();
  }
  return permissions;
}
