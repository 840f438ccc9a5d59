import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { backendOf } from '../../src/backend.ts';
import {
  json,
  type MockServer,
  type Responder,
  remoteException,
  startMockServer,
  text,
} from '../support/mock-server.ts';
import { settingsOf } from '../support/settings.ts';

const FILE = { pathSuffix: '', type: 'FILE', length: 3, modificationTime: 7 };
const FILE_FOUND = json(200, { FileStatus: FILE, XAttrs: [], boolean: true });
const EXPIRED = remoteException(403, 'InvalidToken', 'token (token for robust: HDFS_DELEGATION_TOKEN) is expired');
const UNKNOWN = remoteException(
  403,
  'InvalidToken',
  "token (token for robust: HDFS_DELEGATION_TOKEN) can't be found in cache",
);

let folder: string;
let file: string;
let server: MockServer;
let clock: VirtualClock;
/** The token that the server accepts, and its response to any other. */
let validToken: string;
let refuse: Responder;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'robust-token-'));
  file = join(folder, 'token');
  clock = new VirtualClock();
  [validToken, refuse] = ['one', EXPIRED];
  server = await startMockServer((request, response) => {
    const token = new URL(request.url ?? '/', server.address).searchParams.get('delegation');
    (token === validToken ? FILE_FOUND : refuse)(request, response);
  });
});
afterEach(async () => {
  await server.close();
  await rm(folder, { recursive: true });
});

const open = async () =>
  (await backendOf(settingsOf({ nameNodes: [server.address], delegationTokenFile: file }), clock)).store;
const sent = (): (string | null)[] =>
  server.requests.map(({ url = '/' }) => new URL(url, server.address).searchParams.get('delegation'));

describe('a token in a file', () => {
  test('is sent without surrounding whitespace', async () => {
    await writeFile(file, '  one\r\n\n');
    const store = await open();
    expect(await store.head('c/medium')).toMatchObject({ bytes: 3 });
    expect(new Set(sent())).toEqual(new Set(['one']));
    store.close();
  });

  test.each([
    ['is missing', undefined, /cannot be read: ENOENT/],
    ['is empty', ' \n', /is empty/],
    ['holds two lines', 'one\ntwo\n', /does not contain a token/],
    ["is in Hadoop's binary token format", 'HDTS\0\u0001\u0007', /does not contain a token/],
    ['is huge', 'x'.repeat(20_000), /does not contain a token/],
  ])('that %s is reported, and no request is sent until there is a token', async (_, content, message) => {
    if (content !== undefined) await writeFile(file, content);
    const store = await open();
    await expect(store.head('c/medium')).rejects.toMatchObject({
      trouble: 'credentials',
      mayBeApplied: false,
      message: expect.stringMatching(message),
    });
    expect(server.asked).toEqual([]);
    await writeFile(file, 'one');
    expect(await store.head('c/medium')).toMatchObject({ bytes: 3 });
    store.close();
  });

  test.each([
    ['has expired', () => EXPIRED],
    ['is not known', () => UNKNOWN],
    ['does not authenticate the client', () => text(401, 'Authentication required')],
  ])('is reloaded when the server says that it %s, and the request is retried with the new one', async (_, answer) => {
    await writeFile(file, 'one');
    const store = await open();
    [validToken, refuse] = ['two', answer()];
    await writeFile(file, 'two');
    await Promise.all([store.delete('c/a'), store.delete('c/b')]);
    expect(sent().toSorted()).toEqual(['one', 'one', 'two', 'two']);
    store.close();
  });

  test('that is refused and unchanged is reported, and used again on the next attempt', async () => {
    await writeFile(file, 'one');
    const store = await open();
    validToken = 'two';
    await expect(store.delete('c/a')).rejects.toMatchObject({ trouble: 'expired', mayBeApplied: false });
    expect(sent()).toEqual(['one']);
    await rm(file);
    await expect(store.delete('c/a')).rejects.toMatchObject({
      trouble: 'credentials',
      mayBeApplied: false,
      message: expect.stringMatching(/was rejected, and delegationTokenFile .* cannot be read: ENOENT/),
    });
    await writeFile(file, 'two');
    await store.delete('c/a');
    store.close();
  });

  test('is reloaded within a second of changing, before the server refuses the old one', async () => {
    await writeFile(file, 'one');
    const store = await open();
    await writeFile(file, 'two');
    await store.delete('c/a');
    validToken = 'two';
    await clock.advance(1000);
    await store.delete('c/a');
    expect(sent()).toEqual(['one', 'two']);
    store.close();
  });

  test('may be missing or half written as long as the server accepts the old one', async () => {
    await writeFile(file, 'one');
    const store = await open();
    for (const broken of [async () => await writeFile(file, ''), async () => await rm(file)]) {
      await broken();
      await clock.advance(1000);
      await store.delete('c/a');
    }
    expect(sent()).toEqual(['one', 'one']);
    store.close();
  });
});
