/** Tables list their folders. Nothing else that a node does needs the permission for that. */
import { type BlobStore, type Clock, isStorageError, StorageError } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';

type Files = Pick<BlobStore, 'list'>;

/** Longer than the 5 s for which a denied request is retried. */
const CHECK_TIMEOUT_MS = 10_000;
/** No topic has this name, so the listing takes one request. */
const UNUSED_FOLDER = '~check/';

/** @throws STORE_DENIED with the missing permission */
export async function listTableFolder(files: Files, instance: string, folder: string): Promise<string[]> {
  try {
    return await files.list(folder);
  } catch (cause) {
    if (!lacksPermission(cause)) throw cause;
    throw refusal('STORE_DENIED', instance, cause);
  }
}

/** Passes if the store is down or slow, because a table outlasts that. @throws TOPIC_INVALID */
export async function checkListAccess(files: Files, instance: string, clock: Clock): Promise<void> {
  const listing = files.list(UNUSED_FOLDER).catch((cause: unknown) => {
    if (lacksPermission(cause)) throw refusal('TOPIC_INVALID', instance, cause);
  });
  await settlesWithin(clock, CHECK_TIMEOUT_MS, listing);
}

/** Wrong or expired credentials have the same code, and a hint of their own. */
function lacksPermission(error: unknown): error is StorageError {
  const cause = isStorageError(error, 'STORE_DENIED') ? error.cause : undefined;
  return cause instanceof Error && 'trouble' in cause && cause.trouble === 'denied';
}

function refusal(code: 'STORE_DENIED' | 'TOPIC_INVALID', instance: string, cause: StorageError): StorageError {
  const need = `a table needs the permission to list the store of ${instance} (s3:ListBucket on S3)`;
  const hint = `Grant that permission to the credentials of ${instance}, or store the table in another instance`;
  return new StorageError(code, `${need}: ${cause.message}`, { cause, hint });
}
