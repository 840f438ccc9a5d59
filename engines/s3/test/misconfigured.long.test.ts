import { Readable } from 'node:stream';
import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { ENGINE_CONTEXT_DEFAULTS, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { batch } from '../../objects/test/batches.ts';
import { Bucket } from '../../objects/test/support/bucket.ts';
import engineS3 from '../src/index.ts';
import { AwsRules } from './support/aws-rules.ts';
import { HttpStore, sendError } from './support/http-store.ts';
import { settingsOf } from './support/settings.ts';

async function open(settings, interfere, clock = systemClock) {
  const bucket = new Bucket({ clock, random: systemRandom });
  const http = await HttpStore.start({ bucket, interfere });
  const health = [];
  const { signal } = new AbortController();
  const engine = await engineS3.open({
    ...ENGINE_CONTEXT_DEFAULTS,
    instance: 'cold',
    node: 1,
    dir: '/nowhere',
    config: settingsOf({ endpoint: http.endpoint, accessKeyId: 'dummy', secretAccessKey: 'dummy', ...settings }),
    clock,
    random: systemRandom,
    logger: silentLogger,
    metrics: noopMetrics,
    meta: new MemoryMeta(),
    health: (report) => health.push(report),
    usage: () => {},
    signal,
  });
  onTestFinished(() => engine.close().finally(() => http.close()));
  const inClass = () => http.requests.filter(({ headers }) => headers['x-amz-storage-class'] === 'GLACIER_IR');
  return { engine, bucket, http, health, inClass, maintain: () => engine.maintain({ requestBudget: 10, signal }) };
}

const refusing = (status, code, applies) => (request, response) => {
  if (!applies(request)) return false;
  sendError(response, status, code, request.method);
  return true;
};

describe.each(['aws', 'minio'])('with the %s client', (client) => {
  test('every health report names a wrong secret, also that of the periodic check', async () => {
    const isCheck = ({ method, headers }) => method === 'HEAD' || headers.range === 'bytes=0-0';
    const wrongSecret = refusing(403, 'SignatureDoesNotMatch', () => true);
    const { http, health } = await open({ client }, wrongSecret);
    // the second check begins after the first has been reported
    await expect.poll(() => http.requests.filter(isCheck).length, { timeout: 20_000 }).toBeGreaterThan(1);
    expect(health.map(({ detail }) => detail)).toEqual([expect.stringMatching(/Signature.*secretAccessKey/)]);
  }, 30_000);

  test('an endpoint that is not S3 is a wrong setting, and not a lost object', async () => {
    const { health } = await open({ client }, (_request, response) => !!response.writeHead(404).end('{}'));
    await expect.poll(() => health.at(-1)?.detail, { timeout: 20_000 }).toMatch(/^STORE_MISCONFIGURED/);
  }, 30_000);

  test("a web server's error page is reported in one line, with the endpoint setting", async () => {
    const page = '<html><body><h1>405 Not Allowed</h1><hr></body></html>';
    const { health } = await open({ client }, (_request, response) => !!response.writeHead(405).end(page));
    await expect
      .poll(() => health.at(-1)?.detail, { timeout: 20_000 })
      .toMatch(/^STORE_MISCONFIGURED.*endpoint setting.*$/);
    expect(health.at(-1).detail).not.toMatch(/hidden field/);
  }, 30_000);

  test('createBucket reports no failure at the first start', async () => {
    const { health, bucket } = await open({ client, createBucket: true }, new AwsRules({ isMissing: true }).interfere);
    expect(bucket.objects.size).toBe(1);
    expect(health).toEqual([]);
  });

  test('a refused creation of the bucket names the missing permission', async () => {
    const denies = refusing(403, 'AccessDenied', ({ method }) => method === 'PUT');
    const missing = refusing(404, 'NoSuchBucket', () => true);
    const { health } = await open({ client, createBucket: true }, (...call) => denies(...call) || missing(...call));
    expect(health.at(-1)).toMatchObject({ status: 'failed', detail: expect.stringContaining('s3:CreateBucket') });
  });

  test.each([
    [400, 'InvalidStorageClass'],
    [403, 'AccessDenied'],
  ])('warns of a storage class that is refused with %d, until it is accepted', async (status, code) => {
    let isRefused = true;
    const clock = new VirtualClock();
    const rule = refusing(status, code, ({ headers }) => isRefused && headers['x-amz-storage-class'] === 'GLACIER_IR');
    const { health, maintain, bucket } = await open({ client, storageClass: 'GLACIER_IR' }, rule, clock);
    await maintain();
    expect(health.at(-1)).toMatchObject({ status: 'ok', warnings: [expect.stringMatching(`GLACIER_IR.*${code}`)] });
    expect(bucket.objects.size).toBe(1);
    isRefused = false;
    await clock.advance(3_600_001);
    await maintain();
    expect(health.at(-1).warnings).toBeUndefined();
  });

  test('a segment in a refused storage class fails alone, and the health does not flap', async () => {
    const rule = refusing(400, 'InvalidStorageClass', ({ headers }) => headers['x-amz-storage-class'] === 'GLACIER_IR');
    const { engine, health, maintain } = await open({ client, storageClass: 'GLACIER_IR' }, rule);
    await maintain();
    const range = { base: 0, end: 1, epoch: 1, state: new Uint8Array(0), uid: 'sealed' };
    await expect(engine.ingest('sealed', range, Readable.from([batch({ base: 0 })]))).rejects.toMatchObject({
      code: 'STORE_MISCONFIGURED',
    });
    expect(health.map(({ status }) => status)).toEqual(['ok']);
  });

  test('an accepted storage class costs one object of one byte', async () => {
    const clock = new VirtualClock();
    const { maintain, inClass, health } = await open({ client, storageClass: 'GLACIER_IR' }, undefined, clock);
    await maintain();
    await clock.advance(3_600_001);
    await maintain();
    expect(inClass().map(({ body }) => body.length)).toEqual([1]);
    expect(health).toEqual([]);
  });

  test('does not blame the storage class if the bucket refuses all writes', async () => {
    let isReadOnly = false;
    const rule = refusing(403, 'AccessDenied', ({ method }) => isReadOnly && method === 'PUT');
    const { maintain, inClass, health } = await open({ client, storageClass: 'GLACIER_IR' }, rule);
    isReadOnly = true;
    await maintain();
    expect(inClass()).toHaveLength(1);
    expect(health).toEqual([]);
  });
});
