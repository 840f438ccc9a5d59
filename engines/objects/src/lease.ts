import type { StorageError } from '@robustmq/core';
import type { LeasedStore } from '@robustmq/core/internal/engine';
import { blobsIn } from './blobs.ts';
import { LEASE_PREFIX, MARKER_OBJECT, type ObjectNames } from './keys.ts';
import { storeErrorKindOf, unlessMissing } from './store/advice.ts';
import type { RetryingParts } from './store/retried-requests.ts';
import type { RetryingStore } from './store/retrying.ts';

const MAX_BYTES = 4096;
/** The lease retries by itself. */
const MAX_RETRY_MS = 2000;
const HOUR_MS = 3_600_000;

interface LeasedStoreOptions extends Pick<RetryingParts, 'settings' | 'random'> {
  /** Without conditional creates. */
  readonly store: RetryingStore;
  readonly names: ObjectNames;
  /** The marker's uid. A restore from the archive changes it, and so begins with a new generation. */
  readonly id: string;
  lost?(error: StorageError): void;
}

export function leasedStore({ store, names, id, settings, random, lost }: LeasedStoreOptions): LeasedStore {
  const { getsPerHour = Infinity, putsPerHour = Infinity } = settings.requestBudget;
  const retryTimeoutMs = Math.min(settings.patienceMs, MAX_RETRY_MS);
  const blobs = blobsIn(store, names.root, random, { retryTimeoutMs, mayBeRefused: true });
  const objectOf = (name: string): string => `${LEASE_PREFIX}${id}-${name}`;
  const servesMarker = async (): Promise<boolean> => (await blobs.get(MARKER_OBJECT, MAX_BYTES)) !== undefined;
  return {
    id,
    ...(lost && { lost }),
    where: blobs.where,
    // polls get a quarter of the reads and generations a tenth of the writes; an answer may wait for its turn
    minPollMs: HOUR_MS * Math.max(8 / getsPerHour, 1 / putsPerHour),
    minAdvanceMs: HOUR_MS * Math.max(16 / getsPerHour, 10 / putsPerHour),
    put: (name, value) => blobs.put(objectOf(name), value),
    delete: (name) => blobs.delete(objectOf(name)),
    get: (name) => unlessMissing(blobs.get(objectOf(name), MAX_BYTES).catch(emptyIfFrozen), servesMarker),
  };
}

function emptyIfFrozen(error: unknown): Uint8Array {
  if (storeErrorKindOf(error) !== 'frozen') throw error;
  return new Uint8Array(0);
}
