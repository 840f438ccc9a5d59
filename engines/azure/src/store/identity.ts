import type { TokenCredential } from '@azure/identity';
import type { Clock } from '@robustmq/core';
import { StoreError, withDeadline } from '@robustmq/engine-objects';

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
  return {
    async getToken(scopes) {
      try {
        return await withDeadline(clock, timeoutMs, { what: 'token request' }, () => credential.getToken(scopes));
      } catch (error) {
        const reason = error instanceof Error ? error.message : String(error);
        throw new StoreError('credentials', `Cannot get a token for the managed identity: ${reason}`, {
          mayBeApplied: false,
        });
      }
    },
  };
}
