import { afterAll, beforeAll, describe, test } from 'vitest';
import { type Damage, expectDamageReported, expectStartsWithoutStore, expectStoreChangeDetected } from './bad-store.ts';
import { type DedicatedStore, startS3Store } from './direct-store.ts';
import { HTML, s3ErrorBody, withFixedResponse, xml } from './s3-responses.ts';
import type { EngineSettings } from './stress.ts';

let store: DedicatedStore;
beforeAll(async () => {
  store = await startS3Store();
});
afterAll(() => store?.stop());

/** Uses short timeouts, because only the error messages are tested. */
const lake = (overrides: EngineSettings = {}): EngineSettings => ({
  ...store.engine,
  flushIntervalMs: 20,
  requestTimeoutMs: '500ms',
  patienceMs: '600ms',
  ...overrides,
});

describe('A node whose store cannot be used', () => {
  const expectStartsDegraded = (overrides: EngineSettings, code: RegExp, hint: RegExp): Promise<void> =>
    expectStartsWithoutStore({ good: lake(), bad: lake(overrides) }, code, hint);

  test(
    'because nothing listens at the endpoint',
    () => expectStartsDegraded({ endpoint: 'http://127.0.0.1:9' }, /STORE_UNAVAILABLE/, /endpoint setting/),
    60_000,
  );

  test(
    'because its host name does not resolve',
    () => expectStartsDegraded({ endpoint: 'http://no-such-host.invalid' }, /STORE_UNAVAILABLE/, /endpoint setting/),
    60_000,
  );

  test(
    'because it rejects the credentials',
    () => expectStartsDegraded({ secretAccessKey: 'wrong-secret' }, /STORE_DENIED/, /secretAccessKey/),
    60_000,
  );

  test(
    'because the bucket does not exist',
    () => expectStartsDegraded({ bucket: 'no-such-bucket' }, /STORE_MISCONFIGURED/, /Create the bucket/),
    60_000,
  );

  test(
    'because the bucket is in another region',
    () =>
      withFixedResponse(xml(301, s3ErrorBody('PermanentRedirect')), (endpoint) =>
        expectStartsDegraded({ endpoint }, /STORE_MISCONFIGURED/, /region setting/),
      ),
    60_000,
  );

  test(
    'because the endpoint is not an S3 store',
    () =>
      withFixedResponse(xml(200, HTML), (endpoint) =>
        expectStartsDegraded({ endpoint }, /STORE_MISCONFIGURED/, /Check endpoint/),
      ),
    60_000,
  );

  test.each([
    ['clock skew', 403, 'RequestTimeTooSkewed', /STORE_DENIED/, /synchronise/],
    ['credentials that have expired', 400, 'ExpiredToken', /STORE_DENIED/, /Renew the credentials/],
    ['a missing permission', 403, 'AccessDenied', /STORE_DENIED/, /s3:GetObject/],
    ['too many requests', 503, 'SlowDown', /STORE_UNAVAILABLE/, /flushIntervalMs/],
  ] as const)(
    'because of %s',
    (_, status, code, expectedCode, hint) =>
      withFixedResponse(xml(status, s3ErrorBody(code)), (endpoint) =>
        expectStartsDegraded({ endpoint }, expectedCode, hint),
      ),
    60_000,
  );
});

test(
  'A node serves its other topics if the store location was changed or emptied',
  () => expectStoreChangeDetected(lake({ prefix: 'another/' }), lake()),
  60_000,
);

describe('An externally modified object', () => {
  test.each([
    ['deleted', 'SEGMENT_LOST'],
    ['cut short', 'CORRUPT'],
    ['changed in one bit', 'CORRUPT'],
  ] as const satisfies [Damage, string][])(
    '%s is reported as %s, and nothing else is affected',
    (damage, code) => expectDamageReported({ ...store, engine: lake() }, damage, code),
    60_000,
  );
});
