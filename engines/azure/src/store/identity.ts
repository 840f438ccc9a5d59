import type { AccessToken, TokenCredential } from '@azure/identity';
import type { Clock } from '@robustmq/core';
import { errorMessage, renewing } from '@robustmq/core/internal/runtime';
import { StoreError } from '@robustmq/engine-objects';

/**
 * Returns the credential of a managed identity. The SDK's token requests have no timeout, and all storage requests wait
 * for the pending one, so a single stalled token request would block the instance indefinitely.
 */
export async function openIdentity(
  clientId: string | undefined,
  clock: Clock,
  requestTimeoutMs: number,
): Promise<TokenCredential> {
  const { ManagedIdentityCredential } = await import('@azure/identity');
  const credential = new ManagedIdentityCredential({
    retryOptions: { maxRetries: 0 },
    ...(clientId === undefined ? {} : { clientId }),
  });
  // shorter than the storage request's timeout, so that the error names the cause
  const timeoutMs = requestTimeoutMs / 2;
  const sources = new Map<string, () => Promise<AccessToken>>();
  return {
    async getToken(scopes) {
      const find = (): Promise<AccessToken> => credential.getToken(scopes);
      const source =
        sources.get(String(scopes)) ??
        renewing({ clock, timeoutMs, find, expiryOf: (token) => token.expiresOnTimestamp });
      sources.set(String(scopes), source);
      try {
        // The SDK would renew a token that has time left in a promise that nobody awaits, and a rejection of that
        // promise ends the process. For an expired token it asks again with each request, and awaits the answer.
        return { token: (await source()).token, expiresOnTimestamp: 0 };
      } catch (error) {
        throw new StoreError('credentials', `Cannot get a token for the managed identity: ${errorMessage(error)}`, {
          mayBeApplied: false,
        });
      }
    },
  };
}
