import { systemClock, systemRandom } from '@robustmq/core';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { storeContract } from '../../../objects/test/store/contract.ts';
import { Bucket } from '../../../objects/test/support/bucket.ts';
import { MemoryStore } from '../../../objects/test/support/memory-store.ts';
import { awsEndpoint } from '../../src/store/minio-store.ts';
import { openStore } from '../../src/store/store.ts';
import { HttpStore } from '../support/http-store.ts';
import { settingsOf } from '../support/settings.ts';

const world = { clock: systemClock, random: systemRandom };
let http: HttpStore;

beforeAll(async () => {
  http = await HttpStore.start({ bucket: new Bucket(world) });
});
afterAll(() => http.close());

for (const client of ['aws', 'minio'] as const)
  storeContract(`the ${client} client`, {
    open: () =>
      openStore(
        settingsOf({ endpoint: http.endpoint, client, accessKeyId: 'key', secretAccessKey: 'secret' }),
        systemClock,
      ),
  });

storeContract('the in-memory store', { open: async () => new MemoryStore({ bucket: new Bucket(world), ...world }) });

async function open(own) {
  const store = await openStore(settingsOf({ accessKeyId: 'key', secretAccessKey: 'secret', ...own }), systemClock);
  onTestFinished(() => store.close());
  return store;
}

test('a timeout of months overflows no timer in the AWS SDK', async () => {
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  await (await open({ endpoint: http.endpoint, requestTimeoutMs: 2 ** 32 })).head('none');
  expect(warn.mock.calls.filter(([, type]) => type === 'TimeoutOverflowWarning')).toEqual([]);
});

test('the minio client accepts an IPv6 address, and knows the AWS China domain', async () => {
  expect((await open({ client: 'minio', endpoint: 'http://[::1]:9000' })).where).toContain('[::1]');
  expect(['eu-west-1', 'cn-northwest-1'].map(awsEndpoint)).toEqual([
    'https://s3.eu-west-1.amazonaws.com',
    'https://s3.cn-northwest-1.amazonaws.com.cn',
  ]);
});
