import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  type Answer,
  type LittleServer,
  littleServer,
  nowhere,
  passOnTo,
  refusal,
  text,
} from '../../engines/hdfs/test/support/little-server.ts';
import { inFolder } from '../../server/test/node-fixture.ts';
import { at, put } from '../support/servers/hdfs-request.ts';
import { type HdfsServer, startHdfs } from '../support/servers/hdfs-server.ts';
import { verbsFail } from './archive-verbs.ts';
import { type Damage, damageIsTold, isNotTakenFor, refusesToStart, startsBefore, startsWithout } from './bad-store.ts';
import { lakeOn } from './hdfs-lake.ts';
import { storeOn } from './store-at-hand.ts';
import { type EngineSettings, timeToAcknowledge, underStress } from './stress.ts';

const PATH = '/inputs';
const HTML = '<html><body>It works!</body></html>';
/** Hadoop's response on an RPC port. */
const RPC_PORT =
  'It looks like you are making an HTTP request to a Hadoop IPC port. This is not the correct port for the web interface on this daemon.\r\n';
/** The responses of a NameNode with security enabled. */
const TOKEN =
  'token (token for robust: HDFS_DELEGATION_TOKEN owner=robust, renewer=robust, realUser=, issueDate=1795871049423, maxDate=1796475849423, sequenceNumber=7, masterKeyId=2)';
const EXPIRED = refusal(403, 'InvalidToken', `${TOKEN} is expired, current time: 2026-11-28 13:04:09,423+0000`);
const UNKNOWN_TOKEN = refusal(403, 'InvalidToken', `${TOKEN} can't be found in cache`);
const TWO_TOKENS = { delegationToken: 'x', delegationTokenFile: 'token' };
const NO_TICKET = text(401, '<html><body><h2>HTTP ERROR 401 Authentication required</h2></body></html>', {
  'www-authenticate': 'Negotiate',
});

let server: HdfsServer;
let front: LittleServer;
beforeAll(async () => {
  // the user who runs HDFS is its superuser; other users are subject to file and directory permissions
  server = await startHdfs({ settings: { 'dfs.permissions.enabled': true, 'hadoop.http.staticuser.user': 'nobody' } });
  front = await littleServer(text(500, ''));
});
afterAll(async () => {
  await front?.close();
  await server?.stop();
});

const lake = (own: EngineSettings = {}): EngineSettings => lakeOn(server, { path: PATH, patienceMs: '600ms', ...own });
const behind = (answer: Answer, own: EngineSettings = {}): EngineSettings => {
  front.answer = answer;
  return lake({ nameNodes: [front.address], ...own });
};

/** HDFS without security ignores tokens, so this proxy maps the token to a user. */
const knowing =
  (token: () => string): Answer =>
  (request, response) => {
    const url = new URL(request.url ?? '/', front.address);
    if (url.searchParams.get('delegation') !== token()) return EXPIRED(request, response);
    url.searchParams.delete('delegation');
    url.searchParams.set('user.name', 'root');
    request.url = `${url.pathname}${url.search}`;
    passOnTo(server.nameNode.httpAddress)(request, response);
  };

describe('A node whose HDFS cannot be used', () => {
  const without = (bad: EngineSettings, code: RegExp, hint: RegExp): Promise<void> =>
    startsWithout({ good: lake(), bad }, code, hint);

  test('because nothing listens at the address', () =>
    without(lake({ nameNodes: ['http://127.0.0.1:9'] }), /STORE_UNAVAILABLE.*ECONNREFUSED/s, /Check nameNodes/));

  test('because its host name does not resolve', () =>
    without(lake({ nameNodes: ['http://no-such-host.invalid:9870'] }), /STORE_UNAVAILABLE/, /Check nameNodes/));

  test('because the user lacks permission', () =>
    without(lake({ user: 'mallory' }), /STORE_DENIED.*user=mallory/s, /hdfs dfs -chown/));

  test('because HDFS without security ignores the token and treats us as the user nobody', () =>
    without(lake({ user: undefined, delegationToken: 'means-nothing' }), /STORE_DENIED.*user=nobody/s, /another user/));

  const token = { user: undefined, delegationToken: 'a-token' };
  test.each([
    ['the token has expired', EXPIRED, token, /STORE_DENIED.*is expired/s, /Get a new delegation token/],
    ['the token means nothing', UNKNOWN_TOKEN, token, /STORE_DENIED.*can't be found/s, /Set user, delegationToken/],
    ['it wants a ticket', NO_TICKET, {}, /STORE_DENIED.*status 401/s, /authorize/],
    [
      'it has just begun to start',
      refusal(403, 'RetriableException', 'Namenode is in startup mode'),
      {},
      /STORE_UNAVAILABLE.*startup/s,
      /NameNode's/,
    ],
  ] as const)('because %s', (_, answer, own, code, hint) => without(behind(answer, own), code, hint));

  test.each([
    ['everything there is answered alike', text(200, HTML)],
    ['nothing is found there', text(404, HTML)],
    ['it is the port of RPC', text(404, RPC_PORT)],
    ['it wants everything somewhere else', text(302, '', { location: '/login' })],
  ])('because %s', (_, answer) => without(behind(answer), /STORE_MISCONFIGURED/, /Check nameNodes and path/));

  test('because the path is a file instead of a directory', async () => {
    expect(await put(server.nameNode, '/a-file', 'x', { user: 'root' })).toBe('created');
    const remove = async (): Promise<void> =>
      void (await at(server.nameNode, 'DELETE', '/a-file?op=DELETE&user.name=root'));
    await startsBefore(remove, lake({ path: '/a-file' }), /STORE_MISCONFIGURED/, /Check nameNodes and path/);
  });

  test('because its token file does not exist yet', () =>
    inFolder(async (folder) => {
      const file = join(folder, 'token');
      const own = { path: '/later', user: undefined, delegationTokenFile: file };
      const bad = behind(
        knowing(() => 'first'),
        own,
      );
      await startsBefore(() => writeFile(file, 'first\n'), bad, /STORE_DENIED.*ENOENT/s, /GETDELEGATIONTOKEN/);
    }));

  test('because a DataNode is unreachable under its advertised name', async () => {
    const gone = await nowhere();
    const bad = behind(
      passOnTo(server.nameNode.httpAddress, (location) => `${gone}${location.pathname}${location.search}`),
    );
    await without(
      bad,
      new RegExp(`STORE_UNAVAILABLE.*${new URL(gone).host}`, 's'),
      /DataNode host names that the NameNode returns/,
    );
  });
});

test('A node that first starts while HDFS is in safe mode reports it, and continues when safe mode ends', async () => {
  await server.nameNode.safeMode('enter');
  const leave = () => server.nameNode.safeMode('leave');
  try {
    await startsBefore(leave, lake({ path: '/safe' }), /STORE_UNAVAILABLE.*safe mode/s, /dfsadmin -safemode leave/);
  } finally {
    await leave();
  }
});

test('A writing node waits while its token is expired, and resumes automatically when the token file is updated', async () => {
  let known = 'first';
  const secured = knowing(() => known);
  await inFolder(async (folder) => {
    const file = join(folder, 'token');
    await writeFile(file, 'first\n');
    const own = { path: '/token', user: undefined, delegationTokenFile: file };
    await underStress(behind(secured, own), async ({ live, says, ready }) => {
      known = 'second';
      await says(/STORE_DENIED.*is expired.*Get a new delegation token/s);
      expect(await ready()).toBe(false);
      await writeFile(file, '');
      await says(/STORE_DENIED.*delegationTokenFile .* is empty/s);
      await rm(file);
      await says(/STORE_DENIED.*delegationTokenFile .* cannot be read: ENOENT/s);
      await writeFile(file, 'second\n');
      console.log(`another token is there: acknowledged after ${await timeToAcknowledge(live)} ms`);
    });
  });
});

test('A writing node waits while its token is expired or DataNodes are unreachable, and loses nothing', async () => {
  const gone = await nowhere();
  const well = passOnTo(server.nameNode.httpAddress);
  await underStress(behind(well), async ({ live, says }) => {
    front.answer = EXPIRED;
    await says(/STORE_DENIED.*is expired.*Get a new delegation token/s);
    front.answer = well;
    await timeToAcknowledge(live);
    front.answer = passOnTo(server.nameNode.httpAddress, ({ pathname, search }) => `${gone}${pathname}${search}`);
    await says(/STORE_UNAVAILABLE.*DataNode host names that the NameNode returns/s);
    front.answer = well;
  });
});

describe('A node with invalid settings does not start', () => {
  test.each([
    ['the address has no scheme', { nameNodes: ['nn1:9870'] }, /scheme, host and the port of WebHDFS/],
    ['there are a user and a token', { delegationToken: 'x' }, /Set only one of them/],
    ['HDFS has no such names', { path: '/a:b' }, /cannot contain a colon/],
    ['a token is to come from two places', { user: undefined, ...TWO_TOKENS }, /Set only one of them/],
    ['the certificate is not there', { caFile: 'no-such.pem' }, /no-such\.pem cannot be read/],
    ['the module is not there', { authorize: './no-such.js' }, /there is no file .*no-such\.js/],
  ])('because %s', (_, own, hint) => refusesToStart(lake(own), 'CONFIG_VALUE', hint));

  test('because the directory was changed or emptied', () => isNotTakenFor(lake({ path: '/another' }), lake()));
});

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
    ['that wants a ticket', {}, NO_TICKET, 'STORE_DENIED', /authorize/],
    ['that is none', {}, text(200, HTML), 'STORE_MISCONFIGURED', /Check nameNodes and path/],
    ['with nothing of ours there', { path: '/not-there' }, undefined, 'INVALID_ARGUMENT', /Correct nameNodes, path/],
  ] as const)('%s', (_, own, answer, code, hint) =>
    inFolder((folder) => verbsFail(folder, answer === undefined ? lake(own) : behind(answer, own), { code, hint })),
  );
});

describe('An externally modified file', () => {
  test.each([
    ['deleted', 'SEGMENT_LOST'],
    ['cut short', 'CORRUPT'],
    ['changed in one bit', 'CORRUPT'],
  ] as const satisfies [Damage, string][])('%s is reported as %s, and nothing else is affected', (damage, code) =>
    damageIsTold(storeOn(server, { path: PATH }), damage, code),
  );
});
