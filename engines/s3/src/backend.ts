import type { Clock } from '@robustmq/core';
import { type Hints, type ObjectBackend, StoreError } from '@robustmq/engine-objects';
import type { S3Settings } from './settings.ts';
import { deletesOldVersions, findExpiry } from './store/lifecycle.ts';
import { regionsOf } from './store/region.ts';
import type { S3Store } from './store/s3-store.ts';
import { openStore } from './store/store.ts';

/** @throws STORE_MISCONFIGURED */
export async function backendOf(
  settings: S3Settings,
  clock: Clock,
  current?: () => S3Settings,
): Promise<ObjectBackend> {
  const store = await openStore(settings, clock, current);
  return {
    store,
    // some stores check and then create non-atomically, and some ignore the condition
    creates: 'probed',
    place: { noun: 'bucket', settings: 'endpoint, bucket and prefix' },
    hints: hintsOf(settings),
    // any other prefix also covers keys of the bucket's other users
    warning: (root = settings.prefix) =>
      warningOf(store, settings.prefix.endsWith('/') ? settings.prefix : root, settings),
    expiryRule: (folders) =>
      store.lifecycle().then(
        (rules) => findExpiry(rules, folders, settings.tags)?.id,
        (error: unknown) => {
          if (error instanceof StoreError && error.trouble === 'not-found') return undefined;
          throw error;
        },
      ),
    ...(settings.storageClass !== undefined && { classSetting: `storageClass ${settings.storageClass}` }),
    ...(settings.createBucket ? { createPlace: () => store.createBucket() } : {}),
  };
}

/** Warns about a versioned bucket, where deleting an object frees no space. */
async function warningOf(store: S3Store, prefix: string, { tags }: S3Settings): Promise<string | undefined> {
  if (!store.keepsVersions) return undefined;
  const rules = await store.lifecycle().catch((error: unknown) => {
    if (error instanceof StoreError) return error;
    throw error;
  });
  const wanted = `a lifecycle rule for the prefix ${prefix} with NoncurrentVersionExpiration, and without NewerNoncurrentVersions or a filter by tag or size`;
  if (rules instanceof StoreError && rules.trouble !== 'not-found')
    return `The bucket keeps old versions: deleted objects are still billed without ${wanted}, and the lifecycle rules cannot be read (s3:GetLifecycleConfiguration): ${rules.message}`;
  if (!(rules instanceof StoreError) && deletesOldVersions(rules, prefix, tags)) return undefined;
  return `The bucket keeps old versions, so deleted objects are still billed: add ${wanted}`;
}

function hintsOf(settings: S3Settings): Hints {
  const { bucket, endpoint, createBucket } = settings;
  const [region] = regionsOf(settings);
  const where = `--region ${region}${endpoint === undefined ? '' : ` --endpoint-url ${endpoint}`}`;
  return {
    ...HINTS,
    ...(createBucket && { denied: `${HINTS.denied}. createBucket needs s3:CreateBucket` }),
    'no-bucket': `Create the bucket (aws s3 mb s3://${bucket} ${where})${createBucket ? '' : ', set createBucket: true to have it created,'} or correct the bucket setting; a running instance resumes once the bucket exists`,
  };
}

const HINTS: Hints = {
  'not-found': 'The object was deleted externally: restore it from a version or a copy of the bucket',
  exists: 'Another writer uses the same names: give each cluster its own bucket or prefix',
  truncated: 'The object was modified externally: restore it from a version or a copy of the bucket',
  unreachable: 'Check the endpoint setting (also http or https), the network, and that the store is running',
  // a web server that answers everything with 200 is indistinguishable from a store that fails after sending its status
  server: "Check the store's own log. If it never worked, check that the endpoint setting names an S3 store",
  denied:
    'Allow these credentials s3:GetObject, s3:PutObject, s3:DeleteObject, s3:AbortMultipartUpload and s3:ListBucket on the bucket; without s3:ListBucket a missing object also causes this error',
  frozen:
    'The object is in GLACIER, DEEP_ARCHIVE or an archive tier: restore it (aws s3api restore-object), copy it back to a class with immediate access, and exclude this prefix from the lifecycle rule that moved it',
  credentials:
    'Set accessKeyId and secretAccessKey, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or a profile, to credentials that the store accepts. Only temporary ones have a sessionToken',
  expired: 'Renew the credentials; those of a profile or a role are reloaded automatically',
  refused:
    'The store does not accept such requests: check that the endpoint setting names an S3 store, and that it supports the other settings',
  'wrong-region': 'The bucket is in another region: correct the region setting',
};
