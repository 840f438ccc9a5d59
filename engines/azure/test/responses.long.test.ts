/** Responses that Azure documents, or that an intermediary may send, but that Azurite never does. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { inspect } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { backendOf } from '../src/backend.ts';
import type { AzureSettings } from '../src/settings.ts';
import { mockService } from './support/mock-service.ts';
import { contextOf } from './support/settings.ts';

const BODY = [Buffer.from('x')];

async function backendOn(
  respond: (response: ServerResponse, request: IncomingMessage) => void,
  settings: Partial<AzureSettings> = {},
) {
  const { port, requests } = await mockService(respond);
  const endpoint = `http://127.0.0.1:${port}/acme`;
  const backend = await backendOf(contextOf({ endpoint, sasToken: 'sv=1&sig=s3cr3t', ...settings }));
  onTestFinished(() => backend.store.close());
  return { ...backend, requests };
}

test.each([
  [404, 'ContainerNotFound', '', 'no-bucket', false],
  [404, undefined, '', 'refused', false],
  [409, 'BlobAlreadyExists', '', 'exists', false],
  [409, 'BlobArchived', '', 'frozen', false],
  [403, 'AuthorizationPermissionMismatch', '', 'denied', false],
  [403, 'AuthenticationFailed', 'Signature did not match', 'credentials', false],
  [403, 'AuthenticationFailed', 'Signature not valid in the specified time frame', 'expired', false],
  [403, 'AuthenticationFailed', 'Request date header too old', 'clock-skew', false],
  [401, 'InvalidAuthenticationInfo', '', 'credentials', false],
  [503, 'ServerBusy', '', 'slow-down', true],
  [500, 'OperationTimedOut', '', 'server', true],
  [200, undefined, '', 'server', true],
])(
  '%i %s %s is reported as %s, after one attempt and without the SAS',
  async (status, code, detail, trouble, mayBeApplied) => {
    const { store, requests } = await backendOn((response, { url = '' }) => {
      const message = `<Message>${url.replaceAll('&', '&amp;')}</Message>`;
      response.writeHead(status, { 'content-type': 'application/xml', ...(code && { 'x-ms-error-code': code }) });
      response.end(`<Error>${message}<AuthenticationErrorDetail>${detail}</AuthenticationErrorDetail></Error>`);
    });
    const error = await store.put('key', BODY, { uid: 'u' }).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ trouble, mayBeApplied });
    expect(requests.map(({ url }) => url)).toEqual([expect.stringContaining('sig=s3cr3t')]);
    expect(store.where + inspect(error, { depth: null, showHidden: true })).not.toContain('s3cr3t');
  },
);

test.each([200, 404])('a web server that answers %i never shows that a blob exists or is missing', async (status) => {
  const { store } = await backendOn((response) => response.writeHead(status, { 'content-length': 2 }).end('hi'));
  const calls = [
    () => store.head('key'),
    () => store.getTail('key', 10),
    () => store.delete('key'),
    () => store.list({ prefix: '', limit: 1 }),
  ];
  for (const call of calls)
    await expect(call()).rejects.toMatchObject({ trouble: expect.stringMatching(/^(server|refused|unreachable)$/) });
});

test('uses a new SAS as soon as the settings change', async () => {
  const { port, requests } = await mockService((response) => response.writeHead(202).end());
  const ctx = contextOf({ endpoint: `http://127.0.0.1:${port}/acme`, sasToken: 'sig=old' });
  let { config } = ctx;
  const { store } = await backendOf({ ...ctx, currentConfig: () => config });
  onTestFinished(() => store.close());
  await store.delete('key');
  config = { ...config, sasToken: 'sig=new' };
  await store.delete('key');
  expect(requests.map(({ url }) => url)).toEqual(['/acme/data/key?sig=old', '/acme/data/key?sig=new']);
});

test('does not follow a redirect', async () => {
  const { store, requests } = await backendOn((response) => response.writeHead(307, { location: '/other' }).end());
  await expect(store.getRange('key', 0, 1)).rejects.toMatchObject({ status: 307 });
  expect(requests).toHaveLength(1);
});

test('rejects a response for another range, and one that is cut off', async () => {
  const { store } = await backendOn((response, { url = '' }) => {
    response.writeHead(206, { etag: '"1"', 'content-length': 4, 'content-range': 'bytes 0-3/10' });
    if (url.includes('cut')) response.write('01', () => response.destroy());
    else response.end('0123');
  });
  await expect(store.getRange('key', 2, 4)).rejects.toMatchObject({ trouble: 'wrong-range' });
  await expect(store.getRange('cut', 0, 4)).rejects.toMatchObject({ trouble: 'unreachable' });
});

test('reads the tail of a blob of known size with one request', async () => {
  const { store, requests } = await backendOn((response) =>
    response.writeHead(206, { etag: '"1"', 'content-length': 3, 'content-range': 'bytes 7-9/10' }).end('789'),
  );
  expect(await store.getTail('key', 3, { expectedSize: 10 })).toEqual({ bytes: Buffer.from('789'), size: 10 });
  expect(requests.map(({ headers }) => headers['x-ms-range'])).toEqual(['bytes=7-9']);
});

test('closes the connection of a read that is aborted during the body', async () => {
  const caller = new AbortController();
  const { store, requests } = await backendOn((response) => {
    response.writeHead(206, {
      etag: '"1"',
      'content-length': 2 ** 25,
      'content-range': `bytes 0-${2 ** 25 - 1}/${2 ** 25}`,
    });
    // this exceeds the socket buffers, so the client is reading the body when the write completes
    response.write(Buffer.alloc(2 ** 24), () => caller.abort());
  });
  await expect(store.getRange('key', 0, 2 ** 25, caller)).rejects.toMatchObject({ trouble: 'aborted' });
  await expect.poll(() => requests[0]?.socket.destroyed).toBe(true);
});

test('a put without a response times out with an unknown outcome', async () => {
  const { store } = await backendOn(() => {}, { requestTimeoutMs: 100 });
  await expect(store.put('key', BODY, { uid: 'u' })).rejects.toMatchObject({ trouble: 'timeout', mayBeApplied: true });
});

test.each([
  [{}, [undefined, undefined]],
  [{ accessTier: 'Cold' }, ['Hot', 'Cold']],
])('with %j, short-lived blobs and sealed segments get the tiers %j', async (settings, tiers) => {
  const { store, requests } = await backendOn((response) => response.writeHead(201).end(), settings);
  await store.put('log', BODY, { uid: 'u' });
  await store.put('segment', BODY, { uid: 'u', lasting: true });
  expect(requests.map(({ headers }) => headers['x-ms-access-tier'])).toEqual(tiers);
});

test.each([
  [200, 'true', expect.stringContaining('hierarchical namespace')],
  [200, 'false', undefined],
  [403, 'true', undefined],
])('warns only about a hierarchical namespace: status %i, enabled %s', async (status, enabled, expected) => {
  const { warning } = await backendOn((response) =>
    response.writeHead(status, { 'x-ms-is-hns-enabled': enabled }).end(),
  );
  expect(await warning?.()).toEqual(expected);
});
