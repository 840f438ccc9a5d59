/** Needs its own process, because the SDK remembers the first identity endpoint that it finds. */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { setDefaultCACertificates } from 'node:tls';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { backendOf } from '../src/backend.ts';
import { mockService } from './support/mock-service.ts';
import { contextOf } from './support/settings.ts';

const ASSIGNED = '0f8fad5b-d9cb-469f-a165-70867728950e';
const UNASSIGNED = '7c9e6679-7425-40de-944b-e07fc1f90ae7';
const STALLED = '16fd2706-8baf-433b-82eb-8c7fada847da';
const EXPIRING = '9b2f1c52-3d1e-4f7a-8c44-5a6e7d8f9012';
const pem = (name: string): string =>
  readFileSync(new URL(`../../../test/support/certificates/${name}.pem`, import.meta.url), 'utf8');

/** Starts a token service, and points every source that the SDK could choose at it, the metadata service included. */
async function mockIdentityService() {
  let hasStalled = false;
  let isExpiringIssued = false;
  const service = await mockService((response, { url = '' }) => {
    const query = new URL(url, 'http://127.0.0.1').searchParams;
    const identity = query.get('client_id') ?? 'system';
    if (identity === STALLED && !hasStalled) {
      hasStalled = true;
      return;
    }
    if (identity === EXPIRING && isExpiringIssued) {
      response.writeHead(400, { 'content-type': 'application/json' }).end('{"message":"The service is down"}');
      return;
    }
    isExpiringIssued ||= identity === EXPIRING;
    const expiresOn = String(Math.floor(Date.now() / 1000) + (identity === EXPIRING ? 60 : 3600));
    const token = { access_token: `token-${identity}`, expires_on: expiresOn, resource: query.get('resource') };
    response.writeHead(identity === UNASSIGNED ? 400 : 200, { 'content-type': 'application/json' });
    response.end(JSON.stringify(identity === UNASSIGNED ? { message: 'Identity not found' } : token));
  });
  const origin = `http://127.0.0.1:${service.port}`;
  vi.stubEnv('IDENTITY_ENDPOINT', `${origin}/token`);
  vi.stubEnv('IDENTITY_HEADER', 'header');
  vi.stubEnv('AZURE_POD_IDENTITY_AUTHORITY_HOST', origin);
  for (const name of ['AZURE_FEDERATED_TOKEN_FILE', 'IDENTITY_SERVER_THUMBPRINT']) vi.stubEnv(name, undefined);
  for (const name of ['HTTPS_PROXY', 'HTTP_PROXY', 'ALL_PROXY'])
    for (const spelling of [name, name.toLowerCase()]) vi.stubEnv(spelling, undefined);
  return service;
}

test('authenticates with the token of a managed identity, reports an unassigned identity, and survives stalled and failed token requests', async () => {
  const identities = await mockIdentityService();
  setDefaultCACertificates([pem('authority')]);
  const tls = createServer({ cert: pem('server'), key: pem('server-key') });
  const blobs = await mockService((response) => response.writeHead(202).end(), tls);
  const endpoint = `https://127.0.0.1:${blobs.port}/acme`;
  const deleteTwiceAs = async (managedIdentity: string): Promise<void> => {
    const { store } = await backendOf(contextOf({ endpoint, managedIdentity }));
    onTestFinished(() => store.close());
    await store.delete('key');
    await store.delete('key');
  };

  await deleteTwiceAs('system');
  await deleteTwiceAs(ASSIGNED);
  const request = expect.stringContaining('resource=https%3A%2F%2Fstorage.azure.com');
  expect(identities.requests.map(({ url }) => url)).toEqual([request, request]);

  await expect(deleteTwiceAs(UNASSIGNED)).rejects.toMatchObject({
    trouble: 'credentials',
    mayBeApplied: false,
    message: expect.stringMatching(/managed identity.*Identity not found/s),
  });
  expect(blobs.requests.map(({ headers }) => headers.authorization)).toEqual(
    ['system', 'system', ASSIGNED, ASSIGNED].map((identity) => `Bearer token-${identity}`),
  );

  const clock = new VirtualClock();
  const ctx = contextOf({ endpoint, managedIdentity: STALLED });
  const { store } = await backendOf({ ...ctx, clock });
  onTestFinished(() => store.close());
  const stalled = store.delete('key').catch((error: unknown) => error);
  await expect.poll(() => identities.requests.at(-1)?.url).toContain(STALLED);
  await clock.advance(ctx.config.requestTimeoutMs / 2);
  expect(await stalled).toMatchObject({ trouble: 'credentials', message: expect.stringContaining('managed identity') });
  await store.delete('key');
  expect(blobs.requests.at(-1)?.headers.authorization).toBe(`Bearer token-${STALLED}`);

  // The SDK's own renewal would run in the background, and end with an unhandled rejection when the token expires.
  const expiringClock = new VirtualClock(Date.now());
  const expiring = await backendOf({ ...contextOf({ endpoint, managedIdentity: EXPIRING }), clock: expiringClock });
  onTestFinished(() => expiring.store.close());
  const tokenRequests = (): number => identities.requests.filter(({ url }) => url?.includes(EXPIRING)).length;
  for (const expected of [1, 2, 3, 4]) {
    await expiring.store.delete('key');
    await expiring.store.delete('key');
    expect(tokenRequests()).toBe(expected);
    expect(blobs.requests.at(-1)?.headers.authorization).toBe(`Bearer token-${EXPIRING}`);
    await expiringClock.advance(40_000);
  }
});
