import { expect, test } from 'vitest';
import { accountOf } from '../src/account.ts';
import { billingOf } from '../src/billing.ts';
import { checkSettings } from '../src/check-settings.ts';
import { HOT_PRICES } from '../src/settings.ts';
import { settingsOf } from './support/settings.ts';

const KEY = 's3cr3tAzureKey==';
const SAS = 'sv=2026-02-06&sig=s3cr3t%3D';
const CLIENT_ID = '0f8fad5b-d9cb-469f-a165-70867728950e';
const PUBLIC = 'https://acme.blob.core.windows.net';
const WITH_KEY = { account: 'acme', accountKey: KEY };
const KEY_CREDENTIAL = { kind: 'key', account: 'acme', key: KEY };

test.each([
  [WITH_KEY, PUBLIC, KEY_CREDENTIAL],
  [{ ...WITH_KEY, endpoint: 'http://127.0.0.1:10000/acme/' }, 'http://127.0.0.1:10000/acme', KEY_CREDENTIAL],
  [{ account: 'acme', sasToken: `?${SAS}` }, PUBLIC, { kind: 'sas', token: SAS }],
  [{ account: 'acme', managedIdentity: 'system' }, PUBLIC, { kind: 'identity' }],
  [{ endpoint: PUBLIC, managedIdentity: CLIENT_ID }, PUBLIC, { kind: 'identity', clientId: CLIENT_ID }],
  [{ connectionString: `AccountName=acme;AccountKey=${KEY};` }, PUBLIC, KEY_CREDENTIAL],
  [
    { connectionString: `DefaultEndpointsProtocol=http; AccountName=acme; AccountKey=${KEY}; EndpointSuffix=example` },
    'http://acme.blob.example',
    KEY_CREDENTIAL,
  ],
  [{ connectionString: `BlobEndpoint=${PUBLIC}/;SharedAccessSignature=${SAS}` }, PUBLIC, { kind: 'sas', token: SAS }],
])('resolves the account of %j', (settings, endpoint, credential) => {
  expect(accountOf(settingsOf(settings))).toEqual({ endpoint, credential });
});

test.each([
  [{ account: 'acme' }, 'no credentials'],
  [{ ...WITH_KEY, sasToken: SAS }, 'accountKey and sasToken are set together'],
  [{ sasToken: SAS }, 'neither account nor endpoint'],
  [{ endpoint: PUBLIC, accountKey: KEY }, 'without an account name'],
  [{ ...WITH_KEY, account: KEY }, 'account name is invalid'],
  [{ ...WITH_KEY, accountKey: 's3cr3t!' }, 'not valid Base64'],
  [{ ...WITH_KEY, endpoint: `${PUBLIC}/?${SAS}` }, 'not a plain HTTP'],
  [{ ...WITH_KEY, endpoint: 'https://u:s3cr3t@example' }, 'not a plain HTTP'],
  [{ ...WITH_KEY, endpoint: 'https://acme.dfs.core.windows.net' }, 'Data Lake'],
  [{ account: 'acme', sasToken: `${PUBLIC}/data?${SAS}` }, 'SAS token is invalid'],
  [{ account: 'acme', sasToken: KEY }, 'SAS token is invalid'],
  [{ connectionString: KEY }, 'connectionString is incomplete'],
  [{ account: 'acme', connectionString: `AccountName=acme;AccountKey=${KEY}` }, 'together with connectionString'],
  [{ account: 'acme', managedIdentity: 'true' }, 'managedIdentity is invalid'],
  [{ endpoint: 'http://127.0.0.1/acme', managedIdentity: 'system' }, 'does not use HTTPS'],
  [{ ...WITH_KEY, container: `data?${SAS}` }, 'container name is invalid'],
  [{ ...WITH_KEY, prefix: 'a/../b/' }, 'prefix is a/../b/'],
  [{ ...WITH_KEY, prefix: '/a/' }, 'prefix is /a/'],
  [{ ...WITH_KEY, accessTier: 'Archive' }, 'rehydration'],
  [{ ...WITH_KEY, accessTier: 'cool' }, 'accessTier is cool'],
])('refuses %j without quoting a secret', (settings, message) => {
  const check = () => checkSettings(settingsOf(settings));
  expect(check).toThrow(message);
  expect(check).toThrow(
    expect.objectContaining({ code: 'STORE_MISCONFIGURED', message: expect.not.stringContaining('s3cr3t') }),
  );
});

test.each([
  ['Hot', 0.0184, 0, 0],
  ['Cool', 0.01, 0.01, 30],
  ['Cold', 0.0036, 0.03, 90],
])('bills the %s tier at its list prices', (accessTier, perGbMonth, perGbRead, minDays) => {
  const { month, read, minMs } = billingOf(settingsOf({ accessTier })).lasting;
  expect(month * HOT_PRICES.perGbMonth).toBeCloseTo(perGbMonth, 6);
  expect(read * HOT_PRICES.perGbMonth).toBeCloseTo(perGbRead, 6);
  expect(minMs).toBe(minDays * 86_400_000);
});
