import type { Clock } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal';
import { StoreError } from '@robustmq/engine-objects';
import type { S3Settings } from '../settings.ts';

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly expiration?: Date;
}

export type CredentialSource = () => Promise<Credentials>;

/** How long before they expire credentials are renewed. */
const RENEW_BEFORE_EXPIRY_MS = 300_000;
/** Credentials without an expiry are reloaded after this long, because their file may have been updated. */
const REREAD_MS = 60_000;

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
  // create a new provider each time, because the library caches its result
  return autoRenewing(clock, () =>
    profile === undefined ? fromNodeProviderChain({ ignoreCache: true })() : fromIni({ profile, ignoreCache: true })(),
  );
}

function configuredCredentials({ accessKeyId, secretAccessKey, sessionToken }: S3Settings): Credentials | undefined {
  if (accessKeyId === undefined || secretAccessKey === undefined) return undefined;
  return { accessKeyId, secretAccessKey, ...(sessionToken === undefined ? {} : { sessionToken }) };
}

/** Caches the result of `find` until it is stale. Concurrent callers share one call. */
export function autoRenewing(clock: Clock, find: () => Promise<Credentials>): CredentialSource {
  let current: { readonly credentials: Credentials; readonly until: number } | undefined;
  let finding: Promise<Credentials> | undefined;

  const renew = async (): Promise<Credentials> => {
    try {
      const credentials = await find();
      const { expiration } = credentials;
      const left = expiration === undefined ? REREAD_MS : expiration.getTime() - clock.wall() - RENEW_BEFORE_EXPIRY_MS;
      current = { credentials, until: clock.monotonic() + left };
      return credentials;
    } catch (error) {
      // the cached credentials may still be valid, so let the store decide
      if (current !== undefined) return current.credentials;
      throw new StoreError('credentials', `no credentials: ${errorMessage(error)}`, {
        mayBeApplied: false,
        cause: error,
      });
    } finally {
      finding = undefined;
    }
  };

  return async () => {
    if (current !== undefined && clock.monotonic() < current.until) return current.credentials;
    finding ??= renew();
    return await finding;
  };
}
