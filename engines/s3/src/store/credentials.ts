import type { Clock } from '@robustmq/core';
import { errorMessage, renewing } from '@robustmq/core/internal/runtime';
import { StoreError } from '@robustmq/engine-objects';
import type { S3Settings } from '../settings.ts';

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly expiration?: Date;
}

export type CredentialSource = () => Promise<Credentials>;

/** Shorter than a request's default timeout, so that the error names the cause. */
const RENEWAL_TIMEOUT_MS = 10_000;
/** Closes the connection of an abandoned renewal. The SDK's STS and SSO clients have no timeout by default. */
const PROVIDER_OPTIONS = {
  ignoreCache: true,
  clientConfig: { requestHandler: { connectionTimeout: 30_000, socketTimeout: 30_000 } },
};

/**
 * Returns the source of signing credentials: those in the settings, or else those of the environment, a profile or the
 * machine's role, renewed before they expire. Both clients use it, because each would cache some kinds of credentials
 * forever.
 */
export async function credentialsOf(
  settings: S3Settings,
  clock: Clock,
  current: () => S3Settings = () => settings,
): Promise<CredentialSource> {
  const { profile } = settings;
  const configured = configuredCredentials(settings);
  if (configured !== undefined) return async () => configuredCredentials(current()) ?? configured;
  const { fromIni, fromNodeProviderChain } = await import('@aws-sdk/credential-providers');
  // STS is asked in the bucket's region, unless AWS_REGION or a role's profile names one. In `clientConfig`, the region
  // would also replace that of an SSO session.
  const hasRegion = settings.regionFromEnvironment !== true && !process.env.AWS_REGION;
  const options = { ...PROVIDER_OPTIONS, ...(hasRegion && { parentClientConfig: { region: settings.region } }) };
  // create a new provider each time, because the library caches its result
  return autoRenewing(clock, () =>
    profile === undefined ? fromNodeProviderChain({ ...options })() : fromIni({ ...options, profile })(),
  );
}

function configuredCredentials({ accessKeyId, secretAccessKey, sessionToken }: S3Settings): Credentials | undefined {
  if (accessKeyId === undefined || secretAccessKey === undefined) return undefined;
  return { accessKeyId, secretAccessKey, ...(sessionToken === undefined ? {} : { sessionToken }) };
}

export function autoRenewing(clock: Clock, find: () => Promise<Credentials>): CredentialSource {
  const source = renewing({
    clock,
    timeoutMs: RENEWAL_TIMEOUT_MS,
    find,
    expiryOf: ({ expiration }) => expiration?.getTime(),
  });
  return () =>
    source().catch((cause: unknown) => {
      throw new StoreError('credentials', `no credentials: ${errorMessage(cause)}`, { mayBeApplied: false, cause });
    });
}
