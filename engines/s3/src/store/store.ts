import type { Clock } from '@robustmq/core';
import type { ObjectStore } from '@robustmq/engine-objects';
import { checkSettings, type S3Settings } from '../settings.ts';
import type { LifecycleRule } from './lifecycle.ts';

export interface S3Store extends ObjectStore {
  /** Whether responses so far have shown that deleted objects remain as old versions. */
  readonly keepsVersions: boolean;
  /** Succeeds if this account already owns the bucket. */
  createBucket(): Promise<void>;
  lifecycle(): Promise<readonly LifecycleRule[]>;
}

/**
 * Creates the configured store with the configured client library, without sending a request.
 * @throws STORE_MISCONFIGURED
 */
export async function openStore(settings: S3Settings, clock: Clock): Promise<S3Store> {
  checkSettings(settings);
  if (settings.client === 'minio') return await (await import('./minio-store.ts')).openMinioStore(settings, clock);
  return await (await import('./aws-store.ts')).openAwsStore(settings, clock);
}
