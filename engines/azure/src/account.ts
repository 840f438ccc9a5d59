import { StorageError } from '@robustmq/core';
import type { AzureSettings } from './settings.ts';

/** The address of a storage account's Blob service, and how to authenticate to it. */
export interface Account {
  /** Contains no secret, and has no trailing slash. */
  readonly endpoint: string;
  readonly credential: Credential;
}

export type Credential =
  | { readonly kind: 'key'; readonly account: string; readonly key: string }
  | { readonly kind: 'sas'; readonly token: string }
  | { readonly kind: 'identity'; readonly clientId: string | undefined };

type AccountSettings = {
  readonly [Name in 'account' | 'endpoint' | 'accountKey' | 'sasToken' | 'managedIdentity']?: string | undefined;
};

const CREDENTIAL_SETTINGS = ['accountKey', 'sasToken', 'connectionString', 'managedIdentity'] as const;
const PUBLIC_CLOUD = 'core.windows.net';
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{4}|[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{2}==)$/;
const GUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

/**
 * Resolves the account from the settings. Errors never quote a value, because it may be a misplaced secret.
 * @throws STORE_MISCONFIGURED
 */
export function accountOf(settings: AzureSettings): Account {
  const given = CREDENTIAL_SETTINGS.filter((name) => settings[name] !== undefined);
  if (given.length !== 1)
    throw misconfigured(
      given.length === 0 ? 'no credentials are set' : `${given.join(' and ')} are set together`,
      `Set exactly one of ${CREDENTIAL_SETTINGS.join(', ')}`,
    );
  const { connectionString } = settings;
  if (connectionString !== undefined && (settings.account ?? settings.endpoint) !== undefined)
    throw misconfigured('account or endpoint is set together with connectionString', 'Remove account and endpoint');
  const resolved = connectionString === undefined ? settings : parseConnectionString(connectionString);
  const endpoint = endpointOf(resolved);
  return { endpoint, credential: credentialOf(resolved, endpoint) };
}

export function misconfigured(message: string, hint: string): StorageError {
  return new StorageError('STORE_MISCONFIGURED', message, { hint });
}

/** The SDK has a parser too, but checking a configuration must not load the SDK. */
function parseConnectionString(text: string): AccountSettings {
  const fields = new Map<string, string>();
  for (const field of text.split(';')) {
    const [name = '', ...value] = field.trim().split('=');
    fields.set(name.toLowerCase(), value.join('='));
  }
  const account = fields.get('accountname');
  const accountKey = fields.get('accountkey');
  const sasToken = fields.get('sharedaccesssignature');
  if ((accountKey ?? sasToken) === undefined || (account ?? fields.get('blobendpoint')) === undefined)
    throw misconfigured(
      'connectionString is incomplete',
      'It needs AccountName and AccountKey, or BlobEndpoint and SharedAccessSignature',
    );
  const protocol = fields.get('defaultendpointsprotocol') ?? 'https';
  const suffix = fields.get('endpointsuffix') ?? PUBLIC_CLOUD;
  const endpoint = fields.get('blobendpoint') ?? `${protocol}://${account}.blob.${suffix}`;
  return { account, endpoint, accountKey, sasToken };
}

function endpointOf({ account, endpoint }: AccountSettings): string {
  if (account !== undefined && !/^[a-z0-9]{3,24}$/.test(account))
    throw misconfigured('the account name is invalid', 'Give only the name: 3 to 24 lowercase letters and digits');
  if ((account ?? endpoint) === undefined)
    throw misconfigured('neither account nor endpoint is set', 'Set account to the name of the storage account');
  const url = URL.parse(endpoint ?? `https://${account}.blob.${PUBLIC_CLOUD}`);
  if (url === null || !/^https?:$/.test(url.protocol) || url.href !== url.origin + url.pathname)
    throw misconfigured(
      'the endpoint is not a plain HTTP or HTTPS URL',
      `Give a URL such as https://myaccount.blob.${PUBLIC_CLOUD}; a shared access signature belongs in sasToken`,
    );
  if (url.hostname.split('.')[1] === 'dfs')
    throw misconfigured('the endpoint is that of Data Lake Storage', 'Replace .dfs. with .blob. in the endpoint');
  return url.href.replace(/\/+$/, '');
}

function credentialOf(settings: AccountSettings, endpoint: string): Credential {
  const { account, accountKey, sasToken, managedIdentity = '' } = settings;
  if (accountKey !== undefined) {
    if (account === undefined) throw misconfigured('an account key is set without an account name', 'Set the name too');
    if (!BASE64.test(accountKey))
      throw misconfigured('the account key is not valid Base64', 'Copy the whole key, including the trailing ==');
    return { kind: 'key', account, key: accountKey };
  }
  if (sasToken !== undefined) {
    const token = sasToken.replace(/^\?/, '');
    if (token.includes('://') || !new URLSearchParams(token).has('sig'))
      throw misconfigured('the SAS token is invalid', 'Give only the query of the SAS URL, such as sv=...&sig=...');
    return { kind: 'sas', token };
  }
  if (managedIdentity !== 'system' && !GUID.test(managedIdentity))
    throw misconfigured('managedIdentity is invalid', 'Set it to system, or to the client ID of an identity');
  if (!endpoint.startsWith('https:'))
    throw misconfigured('managedIdentity is set, but the endpoint does not use HTTPS', 'Use an https:// endpoint');
  return { kind: 'identity', clientId: managedIdentity === 'system' ? undefined : managedIdentity };
}
