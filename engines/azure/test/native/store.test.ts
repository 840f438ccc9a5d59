import { ContainerClient, StorageSharedKeyCredential } from '@azure/storage-blob';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { ACCOUNT, ACCOUNT_KEY, accountSettings, startAzurite } from '../../../../test/support/servers/azurite.ts';
import { storeContract } from '../../../objects/test/store/contract.ts';
import { backendOf } from '../../src/backend.ts';
import type { AzureSettings } from '../../src/settings.ts';
import { sasFor } from '../support/sas.ts';
import { contextOf } from '../support/settings.ts';

const azurite = await startAzurite();
afterAll(() => azurite.stop());
const withKey = accountSettings(azurite);
const { endpoint } = withKey;
const container = new ContainerClient(`${endpoint}/data`, new StorageSharedKeyCredential(ACCOUNT, ACCOUNT_KEY));
await container.create();

async function openForTest(settings: Partial<AzureSettings>) {
  const { store } = await backendOf(contextOf(settings));
  onTestFinished(() => store.close());
  return store;
}

describe.each([
  ['an account key', withKey],
  ['a SAS', { endpoint, sasToken: await sasFor(container.url, 'rwdl') }],
  [
    'a connection string',
    { connectionString: `BlobEndpoint=${endpoint};AccountName=${ACCOUNT};AccountKey=${ACCOUNT_KEY}` },
  ],
])('with %s', (_, settings) => {
  storeContract('Azurite', { open: async () => (await backendOf(contextOf(settings))).store, sortsUtf16: true });
});

test.each([
  ['a missing container', { ...withKey, container: 'missing' }, { trouble: 'no-bucket', code: 'ContainerNotFound' }],
  ['a wrong key', { ...withKey, accountKey: btoa('wrong') }, { status: 403 }],
  ['a read-only SAS', { endpoint, sasToken: await sasFor(container.url, 'rl') }, { trouble: 'denied' }],
])('reports %s', async (_, settings, error) => {
  const store = await openForTest(settings);
  await expect(store.put('key', [], { uid: 'u' })).rejects.toMatchObject({ ...error, mayBeApplied: false });
});

test('does not mistake a missing container for a missing blob', async () => {
  const store = await openForTest({ ...withKey, container: 'missing' });
  for (const call of [() => store.head('key'), () => store.getTail('key', 1), () => store.delete('key')])
    await expect(call()).rejects.toMatchObject({ trouble: 'no-bucket' });
});

test('returns the tail of an empty blob', async () => {
  const store = await openForTest(withKey);
  await store.put('empty', [], { uid: 'u' });
  expect(await store.getTail('empty', 10)).toMatchObject({ size: 0, bytes: { length: 0 } });
});

test('a block list can be committed again after a lost response, and discards a concurrent upload', async () => {
  const store = await openForTest(withKey);
  const stage = async (uid: string) => {
    const upload = await store.beginUpload('raced', { uid });
    return { upload, parts: [await store.putPart('raced', upload, 1, [Buffer.from(uid)])] };
  };
  const [winner, loser] = [await stage('winner'), await stage('loser')];
  // this has the effect of an attempt whose response was lost
  await container.getBlockBlobClient('raced').commitBlockList(winner.parts);
  await store.completeUpload('raced', winner.upload, winner.parts);
  await expect(store.completeUpload('raced', loser.upload, loser.parts)).rejects.toMatchObject({
    trouble: 'no-upload',
  });
  expect(await store.head('raced')).toEqual({ bytes: 6, uid: 'winner' });
});

test('stores an upload in its access tier, and reports a blob that was moved to Archive', async () => {
  const store = await openForTest({ ...withKey, accessTier: 'Cool' });
  const upload = await store.beginUpload('tiered', { uid: 'u', lasting: true });
  await store.completeUpload('tiered', upload, [await store.putPart('tiered', upload, 1, [Buffer.from('x')])]);
  const blob = container.getBlobClient('tiered');
  expect(await blob.getProperties()).toMatchObject({ accessTier: 'Cool' });
  await blob.setAccessTier('Archive');
  await expect(store.getRange('tiered', 0, 1)).rejects.toMatchObject({ trouble: 'frozen' });
});
