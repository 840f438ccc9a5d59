import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  type MockServer,
  proxyTo,
  type Responder,
  remoteException,
  startMockServer,
  text,
  unreachableAddress,
} from '../../../engines/hdfs/test/support/mock-server.ts';
import { inFolder } from '../../../server/test/support/node-fixture.ts';
import { callNameNode, put } from '../../support/servers/hdfs-request.ts';
import { type HdfsServer, startHdfs } from '../../support/servers/hdfs-server.ts';
import { expectSubcommandsFail } from './archive-verbs.ts';
import {
  type Damage,
  expectDamageReported,
  expectRecoversWithStore,
  expectStartRefused,
  expectStartsWithoutStore,
  expectStoreChangeDetected,
} from './bad-store.ts';
import { storeOn } from './direct-store.ts';
import { hdfsSettings } from './hdfs-lake.ts';
import { type EngineSettings, timeToAcknowledge, underStress } from './stress.ts';

const PATH = '/inputs';
const HTML = '<html><body>It works!</body></html>';
/** Hadoop's response on an RPC port. */
const RPC_PORT =
  'It looks like you are making an HTTP request to a Hadoop IPC port. This is not the correct port for the web interface on this daemon.\r\n';
/** The responses of a NameNode with security enabled. */
const TOKEN =
  'token (token for robust: HDFS_DELEGATION_TOKEN owner=robust, renewer=robust, realUser=, issueDate=1795871049423, maxDate=1796475849423, sequenceNumber=7, masterKeyId=2)';
const EXPIRED = remoteException(403, 'InvalidToken', `${TOKEN} is expired, current time: 2026-11-28 13:04:09,423+0000`);
const UNKNOWN_TOKEN = remoteException(403, 'InvalidToken', `${TOKEN} can't be found in cache`);
const TWO_TOKENS = { delegationToken: 'x', delegationTokenFile: 'token' };
const NO_TICKET = text(401, '<html><body><h2>HTTP ERROR 401 Authentication required</h2></body></html>', {
  'www-authenticate': 'Negotiate',
});

let server: HdfsServer;
let proxy: MockServer;
beforeAll(async () => {
  // the user who runs HDFS is its superuser; other users are subject to file and directory permissions
  server = await startHdfs({ settings: { 'dfs.permissions.enabled': true, 'hadoop.http.staticuser.user': 'nobody' } });
  proxy = await startMockServer(text(500, ''));
});
afterAll(async () => {
  await proxy?.close();
  await server?.stop();
});

const lake = (own: EngineSettings = {}): EngineSettings =>
  hdfsSettings(server, { path: PATH, patienceMs: '600ms', ...own });
const lakeBehindProxy = (answer: Responder, own: EngineSettings = {}): EngineSettings => {
  proxy.answer = answer;
  return lake({ nameNodes: [proxy.address], ...own });
};

/** HDFS without security ignores tokens, so this proxy maps the token to a user. */
const acceptingToken =
  (token: () => string): Responder =>
  (request, response) => {
    const url = new URL(request.url ?? '/', proxy.address);
    if (url.searchParams.get('delegation') !== token()) return EXPIRED(request, response);
    url.searchParams.delete('delegation');
    url.searchParams.set('user.name', 'root');
    request.url = `${url.pathname}${url.search}`;
    proxyTo(server.nameNode.httpAddress)(request, response);
  };

describe('A node whose HDFS cannot be used', () => {
  const expectStartsDegraded = (bad: EngineSettings, code: RegExp, hint: RegExp): Promise<void> =>
    expectStartsWithoutStore({ good: lake(), bad }, code, hint);

  test('because nothing listens at the address', () =>
    expectStartsDegraded(
      lake({ nameNodes: ['http://127.0.0.1:9'] }),
      /STORE_UNAVAILABLE.*ECONNREFUSED/s,
      /Check nameNodes/,
    ));

  test('because its host name does not resolve', () =>
    expectStartsDegraded(
      lake({ nameNodes: ['http://no-such-host.invalid:9870'] }),
      /STORE_UNAVAILABLE/,
      /Check nameNodes/,
    ));

  test('because the user lacks permission', () =>
    expectStartsDegraded(lake({ user: 'mallory' }), /STORE_DENIED.*user=mallory/s, /hdfs dfs -chown/));

  test('because HDFS without security ignores the token and treats us as the user nobody', () =>
    expectStartsDegraded(
      lake({ user: undefined, delegationToken: 'means-nothing' }),
      /STORE_DENIED.*user=nobody/s,
      /another user/,
    ));

  const token = { user: undefined, delegationToken: 'a-token' };
  test.each([
    ['the token has expired', EXPIRED, token, /STORE_DENIED.*is expired/s, /Get a new delegation token/],
    ['the token is unknown', UNKNOWN_TOKEN, token, /STORE_DENIED.*can't be found/s, /Set user, delegationToken/],
    ['it requires a Kerberos ticket', NO_TICKET, {}, /STORE_DENIED.*status 401/s, /authorize/],
    [
      'it is still starting',
      remoteException(403, 'RetriableException', 'Namenode is in startup mode'),
      {},
      /STORE_UNAVAILABLE.*startup/s,
      /NameNode's/,
    ],
  ] as const)('because %s', (_, answer, own, code, hint) =>
    expectStartsDegraded(lakeBehindProxy(answer, own), code, hint),
  );

  test.each([
    ['the address returns the same page for every request', text(200, HTML)],
    ['the address returns 404 for every request', text(404, HTML)],
    ['the address is the RPC port', text(404, RPC_PORT)],
    ['the address redirects every request to a login page', text(302, '', { location: '/login' })],
  ])('because %s', (_, answer) =>
    expectStartsDegraded(lakeBehindProxy(answer), /STORE_MISCONFIGURED/, /Check nameNodes and path/),
  );

  test('because the path is a file instead of a directory', async () => {
    expect(await put(server.nameNode, '/a-file', 'x', { user: 'root' })).toBe('created');
    const remove = async (): Promise<void> =>
      void (await callNameNode(server.nameNode, 'DELETE', '/a-file?op=DELETE&user.name=root'));
    await expectRecoversWithStore(remove, lake({ path: '/a-file' }), /STORE_MISCONFIGURED/, /Check nameNodes and path/);
  });

  test('because its token file is still empty', () =>
    inFolder(async (folder) => {
      const file = join(folder, 'token');
      await writeFile(file, '');
      const own = { path: '/later', user: undefined, delegationTokenFile: file };
      const bad = lakeBehindProxy(
        acceptingToken(() => 'first'),
        own,
      );
      await expectRecoversWithStore(
        () => writeFile(file, 'first\n'),
        bad,
        /STORE_DENIED.*is empty/s,
        /GETDELEGATIONTOKEN/,
      );
    }));

  test('because a DataNode is unreachable under its advertised name', async () => {
    const unreachable = await unreachableAddress();
    const bad = lakeBehindProxy(
      proxyTo(server.nameNode.httpAddress, (location) => `${unreachable}${location.pathname}${location.search}`),
    );
    await expectStartsDegraded(
      bad,
      new RegExp(`STORE_UNAVAILABLE.*${new URL(unreachable).host}`, 's'),
      /DataNode host names that the NameNode returns/,
    );
  });
});

test('A node that first starts while HDFS is in safe mode reports it, and continues when safe mode ends', async () => {
  await server.nameNode.safeMode('enter');
  const leave = () => server.nameNode.safeMode('leave');
  try {
    await expectRecoversWithStore(
      leave,
      lake({ path: '/safe' }),
      /STORE_UNAVAILABLE.*safe mode/s,
      /dfsadmin -safemode leave/,
    );
  } finally {
    await leave();
  }
});

test('A writing node waits while its token is expired, and resumes automatically when the token file is updated', async () => {
  let known = 'first';
  const secured = acceptingToken(() => known);
  await inFolder(async (folder) => {
    const file = join(folder, 'token');
    await writeFile(file, 'first\n');
    const own = { path: '/token', user: undefined, delegationTokenFile: file };
    await underStress(lakeBehindProxy(secured, own), async ({ live, says, ready }) => {
      known = 'second';
      await says(/STORE_DENIED.*is expired.*Get a new delegation token/s);
      expect(await ready()).toBe(false);
      await writeFile(file, '');
      await says(/STORE_DENIED.*delegationTokenFile .* is empty/s);
      await rm(file);
      await says(/STORE_DENIED.*delegationTokenFile .* cannot be read: ENOENT/s);
      await writeFile(file, 'second\n');
      console.log(`acknowledged ${await timeToAcknowledge(live)} ms after the token was replaced`);
    });
  });
});

test('A writing node waits while its token is expired or DataNodes are unreachable, and loses nothing', async () => {
  const unreachable = await unreachableAddress();
  const healthy = proxyTo(server.nameNode.httpAddress);
  await underStress(lakeBehindProxy(healthy), async ({ live, says }) => {
    proxy.answer = EXPIRED;
    await says(/STORE_DENIED.*is expired.*Get a new delegation token/s);
    proxy.answer = healthy;
    await timeToAcknowledge(live);
    proxy.answer = proxyTo(server.nameNode.httpAddress, ({ pathname, search }) => `${unreachable}${pathname}${search}`);
    await says(/STORE_UNAVAILABLE.*DataNode host names that the NameNode returns/s);
    proxy.answer = healthy;
  });
});

describe('A node with invalid settings does not start', () => {
  test.each([
    ['the address has no scheme', { nameNodes: ['nn1:9870'] }, /scheme, host and the port of WebHDFS/],
    ['both a user and a token are set', { delegationToken: 'x' }, /Set only one of them/],
    ['the path is not a valid HDFS name', { path: '/a:b' }, /cannot contain a colon/],
    ['both a token and a token file are set', { user: undefined, ...TWO_TOKENS }, /Set only one of them/],
    ['the token file does not exist', { user: undefined, delegationTokenFile: 'no-such' }, /no-such"? cannot be read/],
    ['the certificate file does not exist', { caFile: 'no-such.pem' }, /no-such\.pem cannot be read/],
    ['the authorize module does not exist', { authorize: './no-such.js' }, /there is no file .*no-such\.js/],
  ])('because %s', (_, own, hint) => expectStartRefused(lake(own), 'CONFIG_VALUE', hint));
});

test('A node serves its other topics if the directory was changed or emptied', () =>
  expectStoreChangeDetected(lake({ path: '/another' }), lake()));

describe('Every archive subcommand reports the error with a hint and exits, on an HDFS', () => {
  test.each([
    ['where nothing listens', { nameNodes: ['http://127.0.0.1:9'] }, undefined, 'STORE_UNAVAILABLE', /Check nameNodes/],
    [
      'whose name does not resolve',
      { nameNodes: ['http://no-such-host.invalid:9870'] },
      undefined,
      'STORE_UNAVAILABLE',
      /Check nameNodes/,
    ],
    [
      'for which the token has expired',
      { user: undefined, delegationToken: 'a-token' },
      EXPIRED,
      'STORE_DENIED',
      /Get a new delegation token/,
    ],
    ['that requires a Kerberos ticket', {}, NO_TICKET, 'STORE_DENIED', /authorize/],
    ['address that is not an HDFS', {}, text(200, HTML), 'STORE_MISCONFIGURED', /Check nameNodes and path/],
    [
      'with none of our data at the path',
      { path: '/not-there' },
      undefined,
      'INVALID_ARGUMENT',
      /Correct nameNodes, path/,
    ],
  ] as const)('%s', (_, own, answer, code, hint) =>
    inFolder((folder) =>
      expectSubcommandsFail(folder, answer === undefined ? lake(own) : lakeBehindProxy(answer, own), { code, hint }),
    ),
  );
});

describe('An externally modified file', () => {
  test.each([
    ['deleted', 'SEGMENT_LOST'],
    ['cut short', 'CORRUPT'],
    ['changed in one bit', 'CORRUPT'],
  ] as const satisfies [Damage, string][])('%s is reported as %s, and nothing else is affected', (damage, code) =>
    expectDamageReported(storeOn(server, { path: PATH }), damage, code),
  );
});
