import type { Clock } from '@robustmq/core';
import { checkSettings, type S3Settings } from '../settings.ts';
import type { S3Store } from './s3-store.ts';

/**
 * Creates the configured store with the configured client library, without sending a request.
 * @throws STORE_MISCONFIGURED
 */
export async function openStore(settings: S3Settings, clock: Clock, current?: () => S3Settings): Promise<S3Store> {
  checkSettings(settings);
  if (settings.client === 'minio')
    return await (await import('./minio-store.ts')).openMinioStore(settings, clock, current);
  return await (await import('./aws-store.ts')).openAwsStore(settings, clock, current);
}
