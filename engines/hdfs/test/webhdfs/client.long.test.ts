import type { IncomingMessage } from 'node:http';
import { setImmediate as turn } from 'node:timers/promises';
import { getCACertificates } from 'node:tls';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { StoreError } from '@robustmq/engine-objects';
import { afterEach, describe, expect, test } from 'vitest';
import { backendOf, tlsOf, withDefaultCertificates } from '../../src/backend.ts';
import { checkSettings } from '../../src/settings.ts';
import { WebHdfs } from '../../src/webhdfs/client.ts';
import type { Authorize, WebHdfsOptions } from '../../src/webhdfs/options.ts';
import { fixedToken } from '../../src/webhdfs/token.ts';
import {
  byOp,
  CERT_FILE,
  json,
  KEY_FILE,
  type MockServer,
  type Responder,
  redirectTo,
  remoteException,
  STANDBY,
  STARTING,
  startMockServer,
  text,
  unreachableAddress,
} from '../support/mock-server.ts';
import { settingsOf } from '../support/settings.ts';

const TIMEOUT_MS = 5000;
const FILE = { pathSuffix: '', type: 'FILE', length: 3, modificationTime: 7 };
const FILE_FOUND = json(200, { FileStatus: FILE });
const FILE_NOT_FOUND = remoteException(404, 'FileNotFoundException', 'File does not exist: /f');
const neverResponds: Responder = (request) => void request.resume();

const clock = new VirtualClock();
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0)) await close();
});

async function serve(answer: Responder, tls?: 'server' | 'mutual'): Promise<MockServer> {
  const server = await startMockServer(answer, tls);
  cleanups.push(() => server.close());
  return server;
}

function clientOf(addresses: readonly string[], overrides: Partial<WebHdfsOptions> = {}): WebHdfs {
  const client = new WebHdfs({
    nameNodes: checkSettings(settingsOf({ nameNodes: addresses })),
    path: '/robust/here',
    user: undefined,
    token: undefined,
    authorize: undefined,
    tls: {},
    nameNodeTimeoutMs: TIMEOUT_MS,
    requestTimeoutMs: TIMEOUT_MS,
    clock,
    ...overrides,
  });
  cleanups.push(() => client.close());
  return client;
}

async function failureOf(running: Promise<unknown>): Promise<StoreError> {
  const error = await running.then(
    () => undefined,
    (failure: unknown) => failure,
  );
  expect(error).toBeInstanceOf(StoreError);
  return error as StoreError; // asserted above
}

/** Waits until the server has received this many requests. */
async function waitForRequests({ asked }: MockServer, requests: number): Promise<void> {
  while (asked.length < requests) await turn();
}

describe('with several NameNodes', () => {
  test('a standby is skipped and not asked again', async () => {
    const [standby, active] = [await serve(STANDBY), await serve(FILE_FOUND)];
    const client = clientOf([standby.address, active.address]);
    for (let i = 0; i < 3; i++) expect(await client.status('/f', {})).toEqual(FILE);
    expect(standby.asked).toEqual(['GET GETFILESTATUS /f']);
    expect(active.asked).toHaveLength(3);
  });

  test.each([
    ['that is starting', STARTING],
    [
      'that knows no DataNode',
      remoteException(403, 'IOException', 'Failed to find datanode, suggest to check cluster health'),
    ],
    ['that returns a non-WebHDFS error', text(500, '<html>')],
  ])('a NameNode %s is skipped', async (_, answer) => {
    const [first, active] = [await serve(answer), await serve(FILE_FOUND)];
    const client = clientOf([first.address, active.address]);
    expect(await client.status('/f', {})).toEqual(FILE);
    expect(first.asked).toHaveLength(1);
  });

  test('an unreachable NameNode and an unresponsive one are skipped', async () => {
    const [unresponsive, active] = [await serve(neverResponds), await serve(FILE_FOUND)];
    const client = clientOf([await unreachableAddress(), unresponsive.address, active.address]);
    const pending = client.status('/f', {});
    await waitForRequests(unresponsive, 1);
    expect(active.asked).toEqual([]);
    await clock.advance(TIMEOUT_MS);
    expect(await pending).toEqual(FILE);
  });

  // a NameNode that wakes up after a failover believes it is active, and does not know files created since
  test('a NameNode that reports a file missing is ignored and not asked again if another has the file', async () => {
    const [stale, active] = [await serve(FILE_NOT_FOUND), await serve(FILE_FOUND)];
    const client = clientOf([stale.address, active.address]);
    for (let i = 0; i < 3; i++) expect(await client.status('/f', {})).toEqual(FILE);
    expect(stale.asked).toHaveLength(1);
  });

  test.each([
    ['standby', STANDBY],
    ['also missing the file', FILE_NOT_FOUND],
  ])('a file is missing when one NameNode says so and the other is %s', async (_, answer) => {
    for (const answers of [
      [FILE_NOT_FOUND, answer],
      [answer, FILE_NOT_FOUND],
    ]) {
      const addresses: string[] = [];
      for (const one of answers) addresses.push((await serve(one)).address);
      expect(await clientOf(addresses).status('/f', {})).toBeUndefined();
    }
  });

  // the other NameNode may have been active in the meantime, and have the file
  describe.each([
    ['gone', undefined, 'unreachable'],
    ['starting', STARTING, 'server'],
  ] as const)('when one NameNode reports a file missing and the other is %s', (_, answer, trouble) => {
    const pairs = async (responder: Responder): Promise<readonly { client: WebHdfs; asked: MockServer }[]> => {
      const one = async () => await serve(responder);
      const other = async () => (answer === undefined ? await unreachableAddress() : (await serve(answer)).address);
      const [first, second] = [await one(), await one()];
      return [
        { client: clientOf([first.address, await other()]), asked: first },
        { client: clientOf([await other(), second.address]), asked: second },
      ];
    };

    test.each([
      ['refuses writes as a standby', STANDBY],
      ['drops the connection on a write', ((request) => void request.socket.destroy()) satisfies Responder],
      ['denies permission to write', remoteException(403, 'AccessControlException', 'Permission denied')],
    ])('the request fails while the first one %s', async (_how, writes) => {
      for (const { client } of await pairs(byOp({ SETTIMES: writes }, FILE_NOT_FOUND))) {
        expect(await failureOf(client.status('/f', {}))).toMatchObject({ trouble });
        expect(await failureOf(client.list('/d', {}))).toMatchObject({ trouble });
      }
      for (const { client } of await pairs(byOp({ SETTIMES: writes }, json(200, { boolean: false })))) {
        expect(await failureOf(client.delete('/f', { recursive: false }))).toMatchObject({ trouble });
        expect(await failureOf(client.rename('/f', '/g', {}))).toMatchObject({ trouble });
      }
    });

    test('"not found" is trusted if that NameNode can write to the nearest existing directory', async () => {
      const writes: Responder = (request, response) =>
        (request.url?.includes('/robust/here?') === true ? FILE_NOT_FOUND : text(200, ''))(request, response);
      for (const { client, asked } of await pairs(byOp({ SETTIMES: writes }, FILE_NOT_FOUND))) {
        expect(await client.status('/f', {})).toBeUndefined();
        expect(asked.asked).toEqual(['GET GETFILESTATUS /f', 'PUT SETTIMES /robust/here', 'PUT SETTIMES /robust']);
      }
      for (const { client } of await pairs(byOp({ SETTIMES: text(200, '') }, json(200, { boolean: false }))))
        expect(await client.rename('/f', '/g', {})).toBe(false);
    });

    test('the request fails if no directory exists', async () => {
      for (const { client, asked } of await pairs(FILE_NOT_FOUND)) {
        expect(await failureOf(client.status('/f', {}))).toMatchObject({ trouble });
        expect(asked.asked.at(-1)).toBe('PUT SETTIMES /');
      }
    });
  });

  test('"not found" is not trusted when another NameNode denies access', async () => {
    const denied = await serve(remoteException(403, 'AccessControlException', 'Permission denied'));
    const client = clientOf([(await serve(FILE_NOT_FOUND)).address, denied.address]);
    expect(await failureOf(client.status('/f', {}))).toMatchObject({ trouble: 'denied' });
  });

  test('a NameNode that finds nothing to delete or rename is ignored if another succeeds', async () => {
    const [stale, active] = [await serve(json(200, { boolean: false })), await serve(json(200, { boolean: true }))];
    expect(await clientOf([stale.address, active.address]).delete('/f', { recursive: false })).toBe(true);
    expect(await clientOf([stale.address, active.address]).rename('/f', '/g', {})).toBe(true);
    const standby = await serve(STANDBY);
    expect(await clientOf([stale.address, standby.address]).delete('/f', { recursive: false })).toBe(false);
  });

  test.each([
    ['denied', remoteException(403, 'AccessControlException', 'Permission denied')],
    ['read-only', remoteException(403, 'SafeModeException', 'Name node is in safe mode.')],
    ['credentials', text(401, 'Authentication required')],
  ] as const)('a refusal (%s) is final, and no other NameNode is asked', async (trouble, answer) => {
    const [first, other] = [await serve(answer), await serve(FILE_FOUND)];
    expect(await failureOf(clientOf([first.address, other.address]).makeDirectory('/d', {}))).toMatchObject({
      trouble,
    });
    expect(other.asked).toEqual([]);
  });

  test.each([
    ['unreachable', 'all are down', false, [undefined, undefined]],
    ['not-active', 'all are standby', false, [STANDBY, STANDBY]],
    ['unreachable', 'the first is down and the second is standby', false, [undefined, STANDBY]],
    ['unreachable', 'the first is standby and the second is down', false, [STANDBY, undefined]],
    ['server', 'the first is starting and the second is down', true, [STARTING, undefined]],
    ['server', 'the first is down and the second is starting', true, [undefined, STARTING]],
    ['server', 'the first is starting and the second is standby', true, [STARTING, STANDBY]],
  ] as const)('the error is %s when %s', async (trouble, _, mayBeApplied, answers) => {
    const addresses: string[] = [];
    for (const answer of answers)
      addresses.push(answer === undefined ? await unreachableAddress() : (await serve(answer)).address);
    expect(await failureOf(clientOf(addresses).rename('/a', '/b', {}))).toMatchObject({ trouble, mayBeApplied });
  });

  test('an unknown outcome is preserved when the next NameNode is asked', async () => {
    const [unresponsive, standby] = [await serve(neverResponds), await serve(STANDBY)];
    const failing = failureOf(clientOf([unresponsive.address, standby.address]).rename('/a', '/b', {}));
    await waitForRequests(unresponsive, 1);
    await clock.advance(TIMEOUT_MS);
    expect(await failing).toMatchObject({ trouble: 'timeout', mayBeApplied: true });
  });

  test('no more NameNodes are asked after the caller aborts', async () => {
    const [unresponsive, other] = [await serve(neverResponds), await serve(FILE_FOUND)];
    const abort = new AbortController();
    const failing = failureOf(clientOf([unresponsive.address, other.address]).status('/f', { signal: abort.signal }));
    await waitForRequests(unresponsive, 1);
    abort.abort();
    expect(await failing).toMatchObject({ trouble: 'aborted' });
    expect(other.asked).toEqual([]);
    const late = await failureOf(clientOf([other.address]).status('/f', { signal: abort.signal }));
    expect(late).toMatchObject({ trouble: 'aborted', mayBeApplied: false });
    expect(other.asked).toEqual([]);
  });
});

describe('a connection', () => {
  test('is reused for reads, which are retried if the server has closed it', async () => {
    const server = await serve(FILE_FOUND);
    const client = clientOf([server.address]);
    await client.status('/f', {});
    await client.status('/f', {});
    expect(server.connections).toBe(1);
    server.answer = (request) => {
      server.answer = FILE_FOUND;
      request.socket.destroy();
    };
    expect(await client.status('/f', {})).toEqual(FILE);
    expect(server.connections).toBe(2);
    expect(server.asked).toHaveLength(4);
  });

  test('causes no retry if it was new when it broke', async () => {
    const server = await serve((request) => void request.socket.destroy());
    const error = await failureOf(clientOf([server.address]).status('/f', {}));
    expect(error).toMatchObject({ trouble: 'unreachable', mayBeApplied: true });
    expect(server.asked).toHaveLength(1);
  });

  test('is new for each mutation, whose outcome is unknown if it breaks', async () => {
    const server = await serve(json(200, { boolean: true }));
    const client = clientOf([server.address]);
    for (let i = 0; i < 3; i++) await client.makeDirectory('/d', {});
    expect(server.connections).toBe(3);
    server.answer = (request) => void request.socket.destroy();
    expect(await failureOf(client.rename('/a', '/b', {}))).toMatchObject({
      trouble: 'unreachable',
      mayBeApplied: true,
    });
    expect(server.asked).toHaveLength(4);
  });
});

describe('authentication', () => {
  const query = (server: MockServer): Record<string, string> =>
    Object.fromEntries(new URL(server.requests[0]?.url ?? '', server.address).searchParams);

  test.each([
    [{ user: 'robust' }, { 'user.name': 'robust' }],
    [{ token: fixedToken('IAAEcm9v+/=') }, { delegation: 'IAAEcm9v+/=' }],
    [{}, {}],
  ] as const)('sends the identity: %j', async (overrides, sent) => {
    const server = await serve(FILE_FOUND);
    await clientOf([server.address], overrides).status('/a b/ü+%', {});
    expect(query(server)).toEqual({ op: 'GETFILESTATUS', ...sent });
    expect(server.asked).toEqual(['GET GETFILESTATUS /a%20b/%C3%BC%2B%25']);
  });

  test('sends custom headers to both NameNode and DataNode', async () => {
    const dataNode = await serve(text(200, 'abc'));
    const nameNode = await serve(redirectTo(() => dataNode.address));
    const asked: string[] = [];
    const authorize: Authorize = async ({ method, url }) => {
      asked.push(`${method} ${new URL(url).host}`);
      return { authorization: `Negotiate ${asked.length}` };
    };
    const client = clientOf([nameNode.address], { authorize });
    await client.read('/f', 0, 3, {});
    expect(asked).toEqual([nameNode, dataNode].map(({ address }) => `GET ${new URL(address).host}`));
    const sent = ({ requests }: MockServer): unknown => requests.at(-1)?.headers.authorization;
    expect([sent(nameNode), sent(dataNode)]).toEqual(['Negotiate 1', 'Negotiate 2']);
    const write = await client.create('/f', undefined, {});
    await write.write(Buffer.from('abc'), {});
    await write.end({});
    expect([sent(nameNode), sent(dataNode)]).toEqual(['Negotiate 3', 'Negotiate 4']);
  });

  test('reports a failing authorizer, and sends nothing', async () => {
    const server = await serve(FILE_FOUND);
    const authorize: Authorize = () => {
      throw new Error('no ticket');
    };
    const error = await failureOf(clientOf([server.address], { authorize }).status('/f', {}));
    expect(error).toMatchObject({ trouble: 'credentials', mayBeApplied: false });
    expect(error.message).toContain('no ticket');
    expect(server.asked).toEqual([]);
  });

  test.each([
    ['a value with a newline', () => ({ authorization: 'Negotiate a\n' })],
    ['an undefined value', () => ({ authorization: undefined })],
    ['no result', () => undefined],
  ])('reports an authorizer that returns invalid headers: %s', async (_, authorizer) => {
    const server = await serve(FILE_FOUND);
    // the return value of a user's module is not type-checked
    const client = clientOf([server.address], { authorize: authorizer as unknown as Authorize });
    for (const running of [client.status('/f', {}), client.create('/f', undefined, {})])
      expect(await failureOf(running)).toMatchObject({ trouble: 'credentials', mayBeApplied: false });
    expect(server.asked).toEqual([]);
  });

  test('applies the NameNode timeout to the authorizer, also for a DataNode', async () => {
    const nameNode = await serve(redirectTo(() => 'http://127.0.0.1:9'));
    let asked = 0;
    const authorize: Authorize = () => (asked++ === 0 ? {} : new Promise(() => {}));
    const creating = failureOf(clientOf([nameNode.address], { authorize }).create('/f', undefined, {}));
    while (asked < 2) await turn();
    await clock.advance(TIMEOUT_MS);
    expect(await creating).toMatchObject({ trouble: 'timeout' });
  });
});

describe('https', () => {
  const head = async (address: string, files: Partial<Record<'caFile' | 'certFile' | 'keyFile', string>>) => {
    const settings = settingsOf({ nameNodes: [address], ...files });
    const { store } = await backendOf(settings, clock);
    cleanups.push(() => store.close());
    return await store.head('c/medium');
  };

  test('rejects an untrusted server', async () => {
    const server = await serve(FILE_FOUND, 'server');
    const error = await failureOf(head(server.address, {}));
    expect(error).toMatchObject({ trouble: 'credentials', mayBeApplied: false, code: 'DEPTH_ZERO_SELF_SIGNED_CERT' });
  });

  test('accepts a server trusted by caFile', async () => {
    const server = await serve(json(200, { FileStatus: FILE, XAttrs: [] }), 'server');
    expect(await head(server.address, { caFile: CERT_FILE })).toEqual({ bytes: 3, uid: undefined });
  });

  test("still trusts Node's default certificates", async () => {
    expect(withDefaultCertificates('own')).toEqual([...getCACertificates(), 'own']);
    expect(tlsOf(settingsOf({ nameNodes: [] }))).toEqual({});
  });

  test('presents a client certificate when the server asks for one', async () => {
    const server = await serve(json(200, { FileStatus: FILE, XAttrs: [] }), 'mutual');
    expect(await failureOf(head(server.address, { caFile: CERT_FILE }))).toMatchObject({ trouble: expect.any(String) });
    const files = { caFile: CERT_FILE, certFile: CERT_FILE, keyFile: KEY_FILE };
    expect(await head(server.address, files)).toMatchObject({ bytes: 3 });
  });

  test.each([
    ['an invalid key', { certFile: CERT_FILE, keyFile: CERT_FILE }],
    ['an invalid certificate', { certFile: KEY_FILE, keyFile: KEY_FILE }],
  ])('reports a file with invalid content: %s', async (_, files) => {
    await expect(head('https://127.0.0.1:1', files)).rejects.toMatchObject({
      code: 'STORE_MISCONFIGURED',
      message: expect.stringContaining('cannot be used'),
    });
  });

  test('reports an unreadable file', async () => {
    const failing = head('https://127.0.0.1:1', { caFile: '/no/such.pem' });
    await expect(failing).rejects.toMatchObject({
      code: 'STORE_MISCONFIGURED',
      message: '/no/such.pem cannot be read: ENOENT',
    });
  });

  test('is used when a NameNode redirects to it', async () => {
    let stored = '';
    const dataNode = await serve((request, response) => {
      if (request.method === 'GET') return text(200, 'abc')(request, response);
      request.setEncoding('utf8').on('data', (chunk: string) => (stored += chunk));
      request.on('end', () => response.writeHead(201).end());
    }, 'server');
    const nameNode = await serve(redirectTo(() => dataNode.address));
    const client = clientOf([nameNode.address], { tls: tlsOf(settingsOf({ nameNodes: [], caFile: CERT_FILE })) });
    expect(Buffer.from(await client.read('/f', 0, 3, {})).toString()).toBe('abc');
    const write = await client.create('/f', undefined, {});
    await write.write(Buffer.from('abc'), {});
    await write.end({});
    expect(stored).toBe('abc');
  });
});

describe('a response', () => {
  test.each([
    ['text', text(200, '<html>It works!</html>')],
    ['nothing', text(200, '')],
    ['null', json(200, null)],
    ['a list', json(200, [])],
    ['another object', json(200, { status: 'ok' })],
    ['an object with other fields', json(200, { FileStatus: {}, FileStatuses: [], boolean: 'yes', XAttrs: [{}] })],
    [
      'an object with invalid nested fields',
      json(200, {
        FileStatus: { ...FILE, length: -0.5 },
        FileStatuses: { FileStatus: [null] },
        boolean: 1,
        XAttrs: {},
      }),
    ],
  ])('containing %s is rejected as not WebHDFS', async (_, answer) => {
    const client = clientOf([(await serve(answer)).address]);
    for (const pending of [
      client.status('/f', {}),
      client.list('/f', {}),
      client.makeDirectory('/f', {}),
      client.rename('/f', '/g', {}),
      client.delete('/f', { recursive: false }),
      client.attribute('/f', 'user.a', {}),
    ])
      expect(await failureOf(pending)).toMatchObject({ trouble: 'refused' });
  });

  test('with a body is rejected where an empty one is expected', async () => {
    const client = clientOf([(await serve(text(200, '<html>It works!</html>'))).address]);
    for (const pending of [client.replace('/f', '/g', {}), client.setAttribute('/f', 'user.a', 'b', {})])
      expect(await failureOf(pending)).toMatchObject({ trouble: 'refused' });
  });

  test.each([
    ['text', text(200, '<html>It works!</html>')],
    ['nothing', text(201, '')],
    ['a redirect to an invalid URL', text(307, '', { location: 'http://' })],
    ['a redirect to a non-HTTP URL', text(307, '', { location: 'ftp://dn1/f' })],
  ])('containing %s is rejected where a DataNode redirect is expected', async (_, answer) => {
    const client = clientOf([(await serve(answer)).address]);
    expect(await failureOf(client.create('/f', 1, {}))).toMatchObject({ trouble: 'refused' });
    expect(await failureOf(client.append('/f', {}))).toMatchObject({ trouble: 'refused' });
  });

  test('that is truncated fails over to the next NameNode', async () => {
    const cut: Responder = (request, response) => {
      request.resume();
      response.writeHead(200, { 'content-length': 1000 });
      response.write('{"FileStatus":', () => void response.destroy());
    };
    const [first, second] = [await serve(cut), await serve(FILE_FOUND)];
    expect(await failureOf(clientOf([first.address]).status('/f', {}))).toMatchObject({ trouble: 'unreachable' });
    expect(await clientOf([first.address, second.address]).status('/f', {})).toEqual(FILE);
  });

  test('that never ends times out', async () => {
    const server = await serve((request, response) => {
      request.resume();
      response.writeHead(200).write('{');
    });
    const failing = failureOf(clientOf([server.address]).status('/f', {}));
    await waitForRequests(server, 1);
    await clock.advance(TIMEOUT_MS);
    expect(await failing).toMatchObject({ trouble: 'timeout' });
  });

  test('that is huge is rejected', async () => {
    const flood: Responder = (request, response) => {
      request.resume();
      response.on('error', () => {}); // the client has disconnected
      const more = (): void => {
        while (!response.destroyed && response.write(Buffer.alloc(1 << 20, ' ')));
        if (!response.destroyed) response.once('drain', more);
      };
      more();
    };
    const client = clientOf([(await serve(flood)).address]);
    expect(await failureOf(client.list('/f', {}))).toMatchObject({ trouble: 'refused' });
    expect(await failureOf(client.read('/f', 0, 1000, {}))).toMatchObject({ trouble: 'refused' });
  });

  test('with a huge error body is classified by its status', async () => {
    const client = clientOf([(await serve(remoteException(403, 'SafeModeException', 'x'.repeat(1 << 20)))).address]);
    const error = await failureOf(client.makeDirectory('/d', {}));
    expect(error.trouble).toBe('denied');
    expect(error.message.length).toBeLessThan(200);
  });
});

describe('data', () => {
  /** @param length of the file, as the NameNode knows it */
  function nameNodeOf(dataNode: MockServer, length: number): Promise<MockServer> {
    const GETFILESTATUS = json(200, { FileStatus: { pathSuffix: '', type: 'FILE', length, modificationTime: 1 } });
    return serve(
      byOp(
        { GETFILESTATUS },
        redirectTo(() => dataNode.address),
      ),
    );
  }

  async function withDataNode(answer: Responder, length = 5): Promise<{ client: WebHdfs; dataNode: MockServer }> {
    const dataNode = await serve(answer);
    const nameNode = await nameNodeOf(dataNode, length);
    return { client: clientOf([nameNode.address]), dataNode };
  }

  test('is read from the redirect target, or directly from a gateway', async () => {
    const { client, dataNode } = await withDataNode(text(200, 'abc'));
    expect(Buffer.from(await client.read('/f', 7, 3, {})).toString()).toBe('abc');
    expect(dataNode.requests[0]?.url).toContain('offset=7&length=3');
    const gateway = clientOf([(await serve(text(200, 'abc'))).address]);
    expect(Buffer.from(await gateway.read('/f', 7, 3, {})).toString()).toBe('abc');
  });

  test.each([
    ['fewer bytes than requested', 'truncated', text(200, 'ab')],
    ['more bytes than requested', 'refused', text(200, 'abcd')],
    ['closed the connection early', 'unreachable', truncatedResponse('ab', 3)],
    [
      'no data at the offset',
      'truncated',
      remoteException(403, 'IOException', 'Offset=7 out of the range [0, 5); OPEN, path=/f'),
    ],
    ['no such file', 'not-found', remoteException(404, 'FileNotFoundException', 'File does not exist: /f')],
    ['no such block', 'server', remoteException(403, 'BlockMissingException', 'Could not obtain block')],
    ['another redirect', 'refused', text(307, '', { location: 'http://127.0.0.1:1/' })],
  ] as const)('read from a DataNode that has %s fails as %s', async (_, trouble, answer) => {
    const { client } = await withDataNode(answer);
    expect(await failureOf(client.read('/f', 7, 3, {}))).toMatchObject({ trouble });
  });

  test.each([
    ['no such file', remoteException(404, 'FileNotFoundException', 'File does not exist: /f')],
    ['fewer bytes', text(200, 'ab')],
  ])('that the NameNode has is not lost if a DataNode finds %s at a former NameNode', async (_, answer) => {
    const { client } = await withDataNode(answer, 10);
    expect(await failureOf(client.read('/f', 7, 3, {}))).toMatchObject({ trouble: 'server' });
  });

  test('that was appended is not lost if the client and the DataNode both ask a former NameNode', async () => {
    const dataNode = await serve(text(200, 'ab'));
    const nameNodes = await Promise.all([9, 10].map((length) => nameNodeOf(dataNode, length)));
    const client = clientOf(nameNodes.map(({ address }) => address));
    expect(await failureOf(client.read('/f', 7, 3, {}))).toMatchObject({ trouble: 'server' });
    expect(await failureOf(client.read('/f', 8, 3, {}))).toMatchObject({ trouble: 'truncated' });
  });

  test('cannot be read or written if the DataNode is unreachable', async () => {
    const gone = await unreachableAddress();
    const nameNode = await serve(redirectTo(() => gone));
    const client = clientOf([nameNode.address]);
    const host = new URL(gone).host;
    const read = await failureOf(client.read('/f', 0, 3, {}));
    expect(read).toMatchObject({ trouble: 'unreachable', message: expect.stringContaining(host) });
    const write = await client.create('/f', undefined, {});
    const failure = await failureOf(write.write(Buffer.from('abc'), {}).then(() => write.end({})));
    expect(failure).toMatchObject({
      trouble: 'unreachable',
      mayBeApplied: false,
      message: expect.stringContaining(host),
    });
  });

  test('is written unchanged, also to a server that sends an unsolicited 100 Continue', async () => {
    const stored: Buffer[] = [];
    const { client } = await withDataNode((request, response) => {
      response.writeContinue();
      request.on('data', (chunk: Buffer) => stored.push(chunk));
      request.on('end', () => response.writeHead(201).end());
    });
    const body = Buffer.alloc(3_000_001, 'some bytes');
    const write = await client.create('/f', 2, {});
    await write.write(body.subarray(0, 2_500_000), {});
    await write.write(Buffer.alloc(0), {});
    await write.write(body.subarray(2_500_000), {});
    await write.end({});
    expect(Buffer.concat(stored).equals(body)).toBe(true);
  });

  test.each([
    ['keeps reading', (request: IncomingMessage) => void request.resume()],
    ['stops reading', () => {}],
    ['hangs up', (request: IncomingMessage) => void request.socket.destroySoon()],
  ])(
    'that is refused during upload fails with the reason for the refusal, when the DataNode then %s',
    async (_, then) => {
      const { client } = await withDataNode((request, response) => {
        request.once('data', () => {
          request.pause();
          remoteException(
            403,
            'DSQuotaExceededException',
            'The DiskSpace quota of /q is exceeded',
          )(
            { resume: () => {} } as IncomingMessage, // leaves the real request paused
            response,
          );
          response.once('finish', () => then(request));
        });
      });
      const write = await client.append('/f', {});
      const failure = await failureOf(
        (async () => {
          for (let i = 0; i < 32; i++) await write.write(Buffer.alloc(1 << 20), {});
          await write.end({});
        })(),
      );
      expect(failure).toMatchObject({ trouble: 'full', code: 'DSQuotaExceededException' });
    },
  );

  test('does not count as written if the response arrives before the upload ends', async () => {
    const { client } = await withDataNode((request, response) => {
      request.once('data', () => {
        request.resume();
        response.writeHead(201).end();
      });
    });
    const write = await client.create('/f', undefined, {});
    for (let i = 0; i < 32; i++) await write.write(Buffer.alloc(1 << 20), {});
    expect(await failureOf(write.end({}))).toMatchObject({ trouble: 'server', mayBeApplied: true });
  });

  test('that the DataNode does not read times out', async () => {
    const { client, dataNode } = await withDataNode(() => {});
    const write = await client.append('/f', {});
    const failing = failureOf(
      (async () => {
        for (let i = 0; i < 64; i++) await write.write(Buffer.alloc(1 << 20), {});
      })(),
    );
    await waitForRequests(dataNode, 1);
    let isSettled = false;
    void failing.then(() => (isSettled = true));
    while (!isSettled) {
      await clock.advance(TIMEOUT_MS / 10);
      await turn();
    }
    expect(await failing).toMatchObject({ trouble: 'timeout', mayBeApplied: true });
  });

  test('that is not acknowledged times out', async () => {
    const { client, dataNode } = await withDataNode(neverResponds);
    const write = await client.append('/f', {});
    await write.write(Buffer.from('abc'), {});
    const failing = failureOf(write.end({}));
    await waitForRequests(dataNode, 1);
    await clock.advance(TIMEOUT_MS);
    expect(await failing).toMatchObject({ trouble: 'timeout', mayBeApplied: true });
  });
});

function truncatedResponse(body: string, bytes: number): Responder {
  return (request, response) => {
    request.resume();
    response.writeHead(200, { 'content-length': bytes });
    response.write(body, () => void response.destroy());
  };
}

describe('DataNode selection and stale NameNodes', () => {
  const excludedBy = ({ url }: IncomingMessage) => new URL(url ?? '', 'http://x').searchParams.get('excludedatanodes');
  const read = async (client: WebHdfs) => `${Buffer.from(await client.read('/f', 3, 3, {}))}`;
  const append = async (client: WebHdfs) => (await client.append('/f', {})).end({});

  test.each([
    ['read', read, '127.0.0.1'],
    ['append', append, 'localhost'],
  ])('a DataNode that did not answer a %s is temporarily excluded by address', async (_, use, host) => {
    const [dead, other] = [(await unreachableAddress()).replace('127.0.0.1', host), await serve(text(200, 'def'))];
    const nameNode = await serve((request, response) =>
      redirectTo(() => (excludedBy(request) === '127.0.0.1' ? other.address : dead))(request, response),
    );
    const client = clientOf([nameNode.address]);
    const outcome = () =>
      use(client).then(
        () => 'done',
        (error: StoreError) => error.trouble,
      );
    expect(await outcome()).toBe('unreachable');
    await expect.poll(outcome, { timeout: 20_000 }).toBe('done');
    await clock.advance(630_000);
    expect(await outcome()).toBe('unreachable');
  });

  test('an excluded DataNode is asked again when there is no other', async () => {
    const dataNode = await serve((request) => request.socket.destroy());
    const none = remoteException(403, 'IOException', 'No active and not excluded nodes contain this block');
    const nameNode = await serve((request, response) =>
      (excludedBy(request) === null ? redirectTo(() => dataNode.address) : none)(request, response),
    );
    const client = clientOf([nameNode.address]);
    await failureOf(read(client));
    dataNode.answer = text(200, 'def');
    expect([await read(client), await read(client)]).toEqual(['def', 'def']);
    expect(nameNode.requests.map(excludedBy)).toEqual([null, '127.0.0.1', null, null]);
  });

  test('a file is truncated only if every NameNode says so, because an Observer may lag', async () => {
    const short = remoteException(403, 'IOException', 'Offset=3 out of the range [0, 3); OPEN, path=/f');
    const dataNode = await serve(text(200, 'def'));
    const [observer, active] = [await serve(short), await serve(redirectTo(() => dataNode.address))];
    const client = clientOf([observer.address, active.address]);
    expect(await read(client)).toBe('def');
    active.answer = short;
    expect(await failureOf(read(client))).toMatchObject({ trouble: 'truncated' });
  });
});
