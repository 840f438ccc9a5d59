import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { exportSPKI, generateKeyPair, SignJWT } from 'jose';
import { Kafka, logLevel } from 'kafkajs';
import mqtt from 'mqtt';
import { expect, test } from 'vitest';
import { inFolder, withNode } from './node-fixture.ts';

const path = (name) => fileURLToPath(new URL(`../../test/certificates/${name}.pem`, import.meta.url));
const pem = (name) => readFileSync(path(name));
const ca = pem('authority');
const tls = { certificate: path('server'), key: path('server-key') };
const mutual = { ...tls, clientAuthorities: path('authority') };
const { publicKey, privateKey } = await generateKeyPair('ES256');
const token = (expires) =>
  new SignJWT({ sub: 'bob' }).setProtectedHeader({ alg: 'ES256' }).setExpirationTime(expires).sign(privateKey);

const RIGHT = { password: { user: 'alice', password: 'pencil' }, token: { token: await token('1h') } };
const WRONG = {
  'wrong password': { user: 'alice', password: 'pen' },
  'unknown user': { user: 'nobody', password: 'pencil' },
  'expired token': { token: await token('-1h') },
  nothing: {},
};
const WRONG_CERTIFICATES = {
  'certificate of a stranger': { certificate: 'stranger' },
  'expired certificate': { certificate: 'expired' },
  nothing: {},
};

const own = ({ certificate }) => certificate && { cert: pem(certificate), key: pem(`${certificate}-key`) };

/** One client per protocol. Each resolves if the credentials are accepted. */
const DOORS = {
  async kafka(credentials, { port, isSecure }) {
    const { user, password, token: value } = credentials;
    const bearer = { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value }) };
    const sasl = value ? bearer : user && { mechanism: 'plain', username: user, password };
    const admin = new Kafka({
      brokers: [`127.0.0.1:${port}`],
      logLevel: logLevel.NOTHING,
      retry: { retries: 0 },
      // kafkajs defaults to 1 s and 10 s
      connectionTimeout: 60_000,
      authenticationTimeout: 60_000,
      sasl,
      ssl: isSecure && { ca, ...own(credentials) },
    }).admin();
    try {
      await admin.connect();
      await admin.listTopics();
    } finally {
      await admin.disconnect();
    }
  },
  async mqtt(credentials, { port, protocol, isSecure }) {
    const { user, password, token: value } = credentials;
    const scheme = `${protocol.includes('ws') ? 'ws' : 'mqtt'}${isSecure ? 's' : ''}`;
    const login = value ? { username: 'token', password: value } : { username: user, password };
    const options = { reconnectPeriod: 0, connectTimeout: 60_000, ca, ...own(credentials), ...login };
    const client = await mqtt.connectAsync(`${scheme}://localhost:${port}`, options, false);
    await client.endAsync();
  },
  async admin(credentials, { port }) {
    await ask(port, credentials, 'GET', 'topics');
  },
};

async function ask(port, credentials, method, route, body) {
  const { user, password, token: value } = credentials;
  const basic = user && `Basic ${btoa(`${user}:${password}`)}`;
  const authorization = value ? `Bearer ${value}` : basic;
  const headers = { ...(authorization && { authorization }), ...(body && { 'content-type': 'application/json' }) };
  const asked = request(`https://localhost:${port}/api/v1/${route}`, {
    method,
    headers,
    ca,
    agent: false,
    ...own(credentials),
  });
  asked.end(body && JSON.stringify(body));
  const [answer] = await once(asked, 'response');
  answer.resume();
  if (answer.statusCode >= 300) throw new Error(`${method} ${route}: ${answer.statusCode}`);
}

async function enter(node, credentials) {
  const outcomes = {};
  const doors = node.listeners().map(async ({ protocol, port }) => {
    const at = { port, protocol, isSecure: protocol.endsWith('-tls') };
    const told = Object.entries(credentials).map(async ([what, each]) => [
      what,
      await DOORS[protocol.split('-')[0]](each, at).then(
        () => 'in',
        () => 'refused',
      ),
    ]);
    outcomes[protocol] = Object.fromEntries(await Promise.all(told));
  });
  await Promise.all(doors);
  return outcomes;
}

const PLAIN_DOORS = ['kafka', 'mqtt', 'mqtt-ws'];
const TLS_DOORS = ['kafka-tls', 'mqtt-tls', 'mqtt-ws-tls', 'admin-tls'];

test.each([
  ['password or token', RIGHT, WRONG, [...PLAIN_DOORS, ...TLS_DOORS], tls],
  ['certificate', { certificate: { certificate: 'client' } }, WRONG_CERTIFICATES, TLS_DOORS, mutual],
])(
  'each listener accepts a valid %s until it is revoked, and nothing else',
  async (_, right, wrong, doors, by) => {
    await inFolder(async (folder) => {
      await writeFile(join(folder, 'key.pem'), await exportSPKI(publicKey));
      const sets = ['kafka', 'mqtt'].map((name) => {
        const own = doors.filter((door) => door.startsWith(name));
        const listeners = own.map((door) => ({
          port: 0,
          ...(door.includes('-ws') && { webSocket: true }),
          ...(door.endsWith('-tls') && { tls: by }),
        }));
        return `brokers.${name}.listeners=${JSON.stringify(listeners)}`;
      });
      sets.push(`admin.tls=${JSON.stringify(by)}`, `access.tokens.keys=${folder}/key.pem`);
      sets.push('access.anonymous=refused', 'access.adminPassword=secret');
      await withNode({ sets }, async (node) => {
        const { port } = node.listeners().find(({ protocol }) => protocol === 'admin-tls');
        const change = (...what) => ask(port, { user: 'admin', password: 'secret', certificate: 'client' }, ...what);
        const told = (credentials, outcome) =>
          Object.fromEntries(Object.keys(credentials).map((what) => [what, outcome]));
        const everywhere = (outcomes) => Object.fromEntries(doors.map((door) => [door, outcomes]));
        await change('PUT', 'users/alice', { password: 'pencil', role: 'write' });
        expect(await enter(node, { ...right, ...wrong })).toEqual(
          everywhere({ ...told(right, 'in'), ...told(wrong, 'refused') }),
        );
        for (const user of ['bob', 'meter-1'])
          await change('POST', 'rules', { effect: 'deny', user, operations: ['connect'], resource: 'cluster' });
        await change('DELETE', 'users/alice');
        expect(await enter(node, right)).toEqual(everywhere(told(right, 'refused')));
      });
    });
    // long timeout for a busy machine, because failed logins are throttled
  },
  300_000,
);
