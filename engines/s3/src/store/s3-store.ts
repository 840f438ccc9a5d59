import type { ObjectStore } from '@robustmq/engine-objects';
import type { LifecycleRule } from './lifecycle.ts';

export interface S3Store extends ObjectStore {
  /** Whether responses so far have shown that deleted objects remain as old versions. */
  readonly keepsVersions: boolean;
  /** Succeeds if this account already owns the bucket. */
  createBucket(): Promise<void>;
  lifecycle(): Promise<readonly LifecycleRule[]>;
}
