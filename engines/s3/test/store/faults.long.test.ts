import type { ServerResponse } from 'node:http';
import { createServer, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemClock, systemRandom } from '@robustmq/core';
import { afterEach, describe, expect, test } from 'vitest';
import type { StoreError } from '../../../objects/src/store/port.ts';
import { Bucket } from '../../../objects/test/support/bucket.ts';
import type { S3Settings } from '../../src/settings.ts';
import type { S3Store } from '../../src/store/s3-store.ts';
import { openStore } from '../../src/store/store.ts';
import { HttpStore, sendError, type WireRequest } from '../support/http-store.ts';
import { settingsOf } from '../support/settings.ts';

type Interfere = (request: WireRequest, response: ServerResponse) => boolean | Promise<boolean>;

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).reverse()) await close();
});

async function open(
  client: 'aws' | 'minio',
  interfere: Interfere = () => false,
  overrides: Partial<S3Settings> = {},
): Promise<{ readonly store: S3Store; readonly http: HttpStore; readonly bucket: Bucket }> {
  const bucket = new Bucket({ clock: systemClock, random: systemRandom });
  const http = await HttpStore.start({ bucket, interfere });
  cleanups.push(() => http.close());
  return { store: await connect(client, http.endpoint, overrides), http, bucket };
}

async function connect(
  client: 'aws' | 'minio',
  endpoint: string,
  overrides: Partial<S3Settings> = {},
): Promise<S3Store> {
  const keys = { accessKeyId: 'key', secretAccessKey: 'secret' };
  const store = await openStore(
    settingsOf({ endpoint, client, requestTimeoutMs: 30_000, ...keys, ...overrides }),
    systemClock,
  );
  cleanups.push(() => store.close());
  return store;
}

async function failureOf(promise: Promise<unknown>): Promise<StoreError> {
  return await promise.then(
    () => {
      throw new Error('expected the request to fail');
    },
    (error: StoreError) => error,
  );
}

const body = [Buffer.from('0123456789')];

describe.each(['aws', 'minio'] as const)('the %s client', (client) => {
  test.each([
    ['nothing', ''],
    ['white space', '<?xml version="1.0" encoding="UTF-8"?>\n   '],
    ['an error and a line break', '<Error><Code>InternalError</Code><Message>later</Message></Error>\n'],
    ['half a document', '<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Ke'],
    ["a proxy's error page", '<html><body>Maintenance</body></html>'],
  ])('treats status 200 with %s as neither a completed upload nor an empty bucket', async (_, text) => {
    const { store } = await open(client, (_request, response) => {
      response.end(text);
      return true;
    });
    const retried = { trouble: expect.stringMatching(/server|unreachable/) };
    expect(await failureOf(store.completeUpload('k', 'u', ['"1"']))).toMatchObject({ ...retried, mayBeApplied: true });
    expect(await failureOf(store.list({ prefix: '', limit: 10 }))).toMatchObject(retried);
  });

  test('escapes all query characters that signatures require', async () => {
    let url = '';
    const { store } = await open(client, (_, { req }) => {
      url = req.url ?? '';
      return false;
    });
    await store.list({ prefix: "(it's)*!", limit: 1 });
    expect(url).toContain('prefix=%28it%27s%29%2A%21');
  });

  test('does not treat an empty page as the end of a listing', async () => {
    const { store } = await open(client, (_, response) => {
      const { url = '' } = response.req;
      if (!url.includes('list-type') || url.includes('continuation-token=on%3D')) return false;
      const more = '<IsTruncated>true</IsTruncated><NextContinuationToken>on=</NextContinuationToken>';
      response
        .writeHead(200, { 'content-type': 'application/xml' })
        .end(`<ListBucketResult>${more}</ListBucketResult>`);
      return true;
    });
    await store.put('a/1', body, { uid: 'u' });
    expect(await store.list({ prefix: 'a/', limit: 10 })).toMatchObject({ objects: [{ key: 'a/1' }], more: false });
  });

  test.each([
    [404, 'NoSuchBucket', 'no-bucket', false],
    [403, 'AccessDenied', 'denied', false],
    [400, 'KMS.DisabledException', 'denied', false],
    [403, 'InvalidAccessKeyId', 'credentials', false],
    [403, 'SignatureDoesNotMatch', 'credentials', false],
    [400, 'ExpiredToken', 'expired', false],
    [403, 'RequestTimeTooSkewed', 'clock-skew', false],
    [301, 'PermanentRedirect', 'wrong-region', false],
    [400, 'AuthorizationHeaderMalformed', 'wrong-region', false],
    [409, 'ConditionalRequestConflict', 'conflict', false],
    [409, 'ObjectLockedByBucketPolicy', 'refused', false],
    [412, 'PreconditionFailed', 'exists', false],
    [503, 'SlowDown', 'slow-down', true],
    [503, 'SlowDownWrite', 'slow-down', true],
    [429, 'TooManyRequests', 'slow-down', true],
    [500, 'InternalError', 'server', true],
    [507, 'XMinioStorageFull', 'full', false],
    [400, 'XMinioAdminBucketQuotaExceeded', 'full', false],
    [400, 'InvalidStorageClass', 'refused', false],
    [501, 'NotImplemented', 'refused', false],
    [400, 'BadDigest', 'unreachable', true],
    [400, 'RequestTimeout', 'timeout', true],
  ] as const)('classifies %d %s as %s', async (status, code, trouble, mayBeApplied) => {
    const { store } = await open(client, (_, response) => {
      sendError(response, status, code);
      return true;
    });
    const failure = await failureOf(store.put('a', body, { uid: 'u' }));
    expect(failure).toMatchObject({ name: 'StoreError', trouble, mayBeApplied, code, status });
    expect(failure.message).toContain(`said ${code}`);
  });

  test.each([
    [403, 'denied'],
    [400, 'refused'],
    [412, 'exists'],
    [500, 'server'],
    [503, 'slow-down'],
    [429, 'slow-down'],
    [301, 'wrong-region'],
  ] as const)('classifies by status %d when there is no body', async (status, trouble) => {
    const { store } = await open(client, (_, response) => {
      response.writeHead(status).end();
      return true;
    });
    // a bare 400 is all that S3 answers to a HEAD with an expired token
    const headErrorKind = status === 400 ? 'expired' : trouble;
    expect(await failureOf(store.head('a'))).toMatchObject({ name: 'StoreError', trouble: headErrorKind, status });
    expect(await failureOf(store.put('a', body, { uid: 'u' }))).toMatchObject({ name: 'StoreError', trouble, status });
  });

  test('handles an error page from a proxy', async () => {
    const { store } = await open(client, (_, response) => {
      response.writeHead(502, { 'Content-Type': 'text/html' }).end('<html><body>Bad Gateway<br></body></html>');
      return true;
    });
    expect(await failureOf(store.put('a', body, { uid: 'u' }))).toMatchObject({
      trouble: 'server',
      mayBeApplied: true,
    });
    expect(await failureOf(store.getRange('a', 0, 1))).toMatchObject({ trouble: 'server' });
  });

  test('never retries a request', async () => {
    const { store, http } = await open(client, (request, response) => {
      if (request.key === 'cut') response.socket?.destroy();
      else sendError(response, 503, 'SlowDown', request.method);
      return true;
    });
    await failureOf(store.put('a', body, { uid: 'u' }));
    await failureOf(store.getRange('a', 0, 1));
    await failureOf(store.head('a'));
    await failureOf(store.list({ prefix: '', limit: 1 }));
    await failureOf(store.delete('a'));
    await failureOf(store.put('cut', body, { uid: 'u' }));
    expect(http.requests.map(({ method }) => method)).toEqual(['PUT', 'GET', 'HEAD', 'GET', 'DELETE', 'PUT']);
  });

  test('reports a refused connection as not applied', async () => {
    const { http } = await open(client);
    const { endpoint } = http;
    await http.close();
    const store = await connect(client, endpoint);
    expect(await failureOf(store.put('a', body, { uid: 'u' }))).toMatchObject({
      trouble: 'unreachable',
      mayBeApplied: false,
      code: 'ECONNREFUSED',
    });
  });

  test('reports an unknown outcome when the connection is reset', async () => {
    const { store, bucket } = await open(client, (request, response) => {
      bucket.put(request.key, request.body, 'u');
      response.socket?.destroy();
      return true;
    });
    expect(await failureOf(store.put('a', body, { uid: 'u' }))).toMatchObject({
      trouble: 'unreachable',
      mayBeApplied: true,
    });
    expect(bucket.objects.has('a')).toBe(true);
  });

  test('reports a non-HTTP server as unreachable', async () => {
    const server = createServer((socket) => socket.end('SSH-2.0-OpenSSH_9.2\r\n'));
    const store = await connect(client, await listening(server));
    expect(await failureOf(store.put('a', body, { uid: 'u' }))).toMatchObject({ trouble: 'unreachable' });
  });

  test('times out when the response is missing, or stalls after the headers or in the body', async () => {
    const timing = { requestTimeoutMs: 200 };
    const { store, http } = await open(
      client,
      ({ key }, response) => {
        if (key === 'headers')
          response.writeHead(206, { 'Content-Range': 'bytes 0-9/10', 'Content-Length': 10 }).flushHeaders();
        if (key === 'body')
          response.writeHead(206, { 'Content-Range': 'bytes 0-9/10', 'Content-Length': 10 }).write('01234');
        return true;
      },
      timing,
    );
    for (const key of ['nothing', 'headers', 'body'])
      expect(await failureOf(store.getRange(key, 0, 10)), key).toMatchObject({ trouble: 'timeout' });
    expect(await failureOf(store.put('nothing', body, { uid: 'u' }))).toMatchObject({
      trouble: 'timeout',
      mayBeApplied: true,
    });
    await expect.poll(() => http.connections()).toBe(0);
  });

  test('stops immediately when its caller aborts, at any stage', async () => {
    let arrived = (): void => {};
    const { store, http } = await open(client, ({ key }, response) => {
      if (key === 'body')
        response.writeHead(206, { 'Content-Range': 'bytes 0-9/10', 'Content-Length': 10 }).write('01234');
      arrived();
      return true;
    });
    for (const send of [
      (signal: AbortSignal) => store.put('a', body, { uid: 'u', signal }),
      (signal: AbortSignal) => store.getRange('body', 0, 10, { signal }),
      (signal: AbortSignal) => store.list({ prefix: '', limit: 1, signal }),
    ]) {
      const abort = new AbortController();
      const requestArrived = new Promise<void>((resolve) => {
        arrived = resolve;
      });
      const failing = failureOf(send(abort.signal));
      await requestArrived;
      abort.abort();
      expect(await failing).toMatchObject({ trouble: 'aborted', mayBeApplied: true });
    }
    await expect.poll(() => http.connections()).toBe(0);
  });

  test.each([
    ['the whole object in place of a range', 200, {}, '0123456789', 'wrong-range'],
    ['a range that begins elsewhere', 206, { 'Content-Range': 'bytes 3-5/10' }, '345', 'wrong-range'],
    ['a response without Content-Range', 206, {}, '234', 'wrong-range'],
    ['a malformed Content-Range', 206, { 'Content-Range': 'bytes x-y/z' }, '234', 'wrong-range'],
    ['too many bytes', 206, { 'Content-Range': 'bytes 2-5/10' }, '2345', 'wrong-range'],
    ['more bytes than Content-Range states', 206, { 'Content-Range': 'bytes 2-4/10' }, '23456789', 'wrong-range'],
    ['fewer bytes', 206, { 'Content-Range': 'bytes 2-3/4' }, '23', 'truncated'],
    ['fewer bytes than Content-Range states', 206, { 'Content-Range': 'bytes 2-4/10' }, '23', 'truncated'],
  ] as const)('refuses %s', async (_, status, headers, text, trouble) => {
    const { store } = await open(client, (__, response) => {
      response.writeHead(status, headers).end(text);
      return true;
    });
    expect(await failureOf(store.getRange('a', 2, 3))).toMatchObject({ trouble });
  });

  test.each([
    ['the middle in place of the end', 206, { 'Content-Range': 'bytes 2-4/10' }, '234', 'wrong-range'],
    ['the whole object in place of its end', 200, {}, '0123456789', 'wrong-range'],
    ['fewer bytes than Content-Range states', 206, { 'Content-Range': 'bytes 7-9/10' }, '78', 'truncated'],
  ] as const)('refuses a tail response with %s', async (_, status, headers, text, trouble) => {
    const { store } = await open(client, (__, response) => {
      response.writeHead(status, headers).end(text);
      return true;
    });
    expect(await failureOf(store.getTail('a', 3))).toMatchObject({ trouble });
  });

  test('accepts the whole object as the tail of a shorter one', async () => {
    const { store } = await open(client, (_, response) => {
      response.writeHead(200).end('01');
      return true;
    });
    expect(await store.getTail('a', 3)).toMatchObject({ size: 2 });
  });

  test('detects a connection reset in the middle of a body', async () => {
    const { store, http } = await open(client, (_, response) => {
      response.writeHead(206, { 'Content-Range': 'bytes 0-9/10', 'Content-Length': 10 });
      response.write('01234', () => response.socket?.destroy());
      return true;
    });
    expect(['unreachable', 'truncated']).toContain((await failureOf(store.getRange('a', 0, 10))).trouble);
    await expect.poll(() => http.connections()).toBe(0);
  });

  test('creates a bucket in its region, and accepts BucketAlreadyOwnedByYou', async () => {
    const { store, http } = await open(
      client,
      ({ body: sent }, response) => {
        if (sent.includes('eu-central-1')) sendError(response, 409, 'BucketAlreadyOwnedByYou');
        else sendError(response, 400, 'IllegalLocationConstraintException');
        return true;
      },
      { region: 'eu-central-1' },
    );
    await store.createBucket();
    expect(http.requests).toMatchObject([{ method: 'PUT', key: '' }]);
  });

  test('detects a completion that fails after status 200', async () => {
    const { store } = await open(client, ({ query }, response) => {
      if (!query.has('uploadId')) return false;
      response
        .writeHead(200)
        .end('<?xml version="1.0"?>\n<Error><Code>InternalError</Code><Message>x</Message></Error>');
      return true;
    });
    expect(await failureOf(store.completeUpload('a', 'upload', ['"1"']))).toMatchObject({
      trouble: 'server',
      mayBeApplied: true,
    });
  });

  test('uses a longer timeout for completing an upload', async () => {
    const { store } = await open(
      client,
      async ({ query }, response) => {
        if (!query.has('uploadId')) return false;
        response.writeHead(200).write('<?xml version="1.0"?>\n');
        for (let i = 0; i < 4; i++) {
          await sleep(150);
          response.write(' ');
        }
        response.end('<CompleteMultipartUploadResult><ETag>"1"</ETag></CompleteMultipartUploadResult>');
        return true;
      },
      { requestTimeoutMs: 300 },
    );
    await store.completeUpload('a', 'upload', ['"1"']);
  });

  test('reuses one connection for sequential requests, even after an error', async () => {
    const { store, http } = await open(client, ({ key, method }, response) => {
      if (key !== 'denied') return false;
      sendError(response, 403, 'AccessDenied', method);
      return true;
    });
    for (let i = 0; i < 5; i++) {
      await store.put(`a${i}`, body, { uid: 'u' });
      await store.getRange(`a${i}`, 0, 10);
      await store.head('none');
      await failureOf(store.put('denied', body, { uid: 'u' }));
    }
    expect(await http.connections()).toBe(1);
  });

  test('sends the configured headers with each new object, and none that cost a round trip', async () => {
    const { store, http } = await open(client, undefined, {
      serverSideEncryption: 'aws:kms',
      kmsKeyId: 'a-key',
      storageClass: 'STANDARD_IA',
      tags: { team: 'data & ops', tier: 'cold' },
    });
    await store.put('a', [Buffer.alloc(3 * 1024 * 1024)], { uid: 'the-uid', lasting: true });
    await store.beginUpload('b', { uid: 'the-uid', lasting: true });
    expect(http.requests).toHaveLength(2);
    for (const { headers } of http.requests) {
      expect(headers).toMatchObject({
        'x-amz-meta-uid': 'the-uid',
        'x-amz-server-side-encryption': 'aws:kms',
        'x-amz-server-side-encryption-aws-kms-key-id': 'a-key',
        'x-amz-storage-class': 'STANDARD_IA',
        'x-amz-tagging': 'team=data+%26+ops&tier=cold',
        authorization: expect.stringContaining('Credential=key/'),
      });
      for (const name of ['expect', 'if-none-match', 'x-amz-checksum-crc32', 'content-encoding', 'transfer-encoding'])
        expect(headers, name).not.toHaveProperty(name);
    }
  });
});

async function listening(server: Server): Promise<string> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket) => {
    sockets.add(socket);
    socket.on('error', () => {}); // the client hangs up
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => {
    for (const socket of sockets) socket.destroy();
    return new Promise<void>((resolve) => server.close(() => resolve()));
  });
  const address = server.address();
  return `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`;
}
