import type { Clock } from '@robustmq/core';
import { checkSettings, type S3Settings } from '../settings.ts';
import { inEitherRegion, type RegionalStore, regionsOf } from './region.ts';
import type { S3Store } from './s3-store.ts';

/**
 * Creates the configured store with the configured client library, without sending a request.
 * @throws STORE_MISCONFIGURED
 */
export async function openStore(settings: S3Settings, clock: Clock, current?: () => S3Settings): Promise<S3Store> {
  checkSettings(settings);
  const open =
    settings.client === 'minio'
      ? (await import('./minio-store.ts')).openMinioStore
      : (await import('./aws-store.ts')).openAwsStore;
  const openIn = async (region: string): Promise<RegionalStore> => ({
    region,
    store: await open({ ...settings, region }, clock, current),
  });
  const [region, fallback] = regionsOf(settings);
  const first = await openIn(region);
  return fallback === undefined ? first.store : inEitherRegion(settings, first, await openIn(fallback));
}
