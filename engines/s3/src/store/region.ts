/**
 * The region of an instance without the `region` setting: AWS_REGION, or us-east-1. Platforms set the variable to the
 * machine's region, which need not be the bucket's, so both are tried until the bucket has answered.
 */
import { StoreError, type StoreErrorKind } from '@robustmq/engine-objects';
import type { S3Settings } from '../settings.ts';
import { DEFAULT_REGION } from './classify.ts';
import type { S3Store } from './s3-store.ts';

type Location = Pick<S3Settings, 'endpoint' | 'bucket' | 'region' | 'regionFromEnvironment'>;

/** The region in which each bucket has answered this process. The readers of its tables need it too. */
const answered = new Map<string, string>();

/** Errors that show that the store has accepted the region. */
const ANSWERS: ReadonlySet<StoreErrorKind> = new Set(['not-found', 'exists', 'frozen', 'truncated']);
/** Errors that a wrong region can cause, the most likely first. */
const SYMPTOMS: readonly StoreErrorKind[] = ['wrong-region', 'unreachable', 'refused', 'expired'];

/** The regions to try, in order. */
export function regionsOf(location: Location): readonly [string] | readonly [string, string] {
  if (location.regionFromEnvironment !== true || location.region !== DEFAULT_REGION) return [location.region];
  const { AWS_REGION: fromEnvironment = '' } = process.env;
  if (!/^[a-z0-9-]+$/i.test(fromEnvironment) || fromEnvironment === DEFAULT_REGION) return [DEFAULT_REGION];
  return answered.get(keyOf(location)) === DEFAULT_REGION
    ? [DEFAULT_REGION, fromEnvironment]
    : [fromEnvironment, DEFAULT_REGION];
}

export interface RegionalStore {
  readonly region: string;
  readonly store: S3Store;
}

/** Sends requests to either store until one has answered, and then only to that one. */
export function inEitherRegion(location: Location, first: RegionalStore, second: RegionalStore): S3Store {
  let preferred = first;
  let isSettled = false;

  const settle = (on: RegionalStore): void => {
    if (isSettled) return;
    isSettled = true;
    preferred = on;
    answered.set(keyOf(location), on.region);
  };

  const attempt = async <T>(on: RegionalStore, run: (store: S3Store) => Promise<T>): Promise<T> => {
    try {
      const result = await run(on.store);
      settle(on);
      return result;
    } catch (error) {
      if (error instanceof StoreError && ANSWERS.has(error.trouble)) settle(on);
      throw error;
    }
  };

  const call = async <T>(run: (store: S3Store) => Promise<T>): Promise<T> => {
    if (isSettled) return await run(preferred.store);
    const [one, other] = preferred === first ? [first, second] : [second, first];
    try {
      return await attempt(one, run);
    } catch (error) {
      if (!(error instanceof StoreError) || ANSWERS.has(error.trouble) || error.trouble === 'aborted') throw error;
      if (isSettled && preferred === one) throw error;
      if (error.mayBeApplied) {
        // only the caller may repeat such a request
        if (!isSettled) preferred = other;
        throw error;
      }
      return await attempt(other, run).catch((next: unknown) => {
        throw next instanceof StoreError && !next.mayBeApplied && rankOf(next) <= rankOf(error) && !isSettled
          ? error
          : next;
      });
    }
  };

  return {
    where: location.endpoint === undefined ? `AWS, bucket ${location.bucket}` : first.store.where,
    get keepsVersions() {
      return preferred.store.keepsVersions;
    },
    put: (...args) => call((store) => store.put(...args)),
    getRange: (...args) => call((store) => store.getRange(...args)),
    getTail: (...args) => call((store) => store.getTail(...args)),
    head: (...args) => call((store) => store.head(...args)),
    list: (...args) => call((store) => store.list(...args)),
    delete: (...args) => call((store) => store.delete(...args)),
    beginUpload: (...args) => call((store) => store.beginUpload(...args)),
    putPart: (...args) => call((store) => store.putPart(...args)),
    completeUpload: (...args) => call((store) => store.completeUpload(...args)),
    abortUpload: (...args) => call((store) => store.abortUpload(...args)),
    createBucket: () => call((store) => store.createBucket()),
    lifecycle: () => call((store) => store.lifecycle()),
    close() {
      first.store.close();
      second.store.close();
    },
  };
}

function keyOf({ endpoint = '', bucket }: Location): string {
  return `${endpoint} ${bucket}`;
}

/** An error with a higher rank says more about what is wrong. */
function rankOf({ trouble }: StoreError): number {
  return SYMPTOMS.includes(trouble) ? SYMPTOMS.indexOf(trouble) : SYMPTOMS.length;
}
