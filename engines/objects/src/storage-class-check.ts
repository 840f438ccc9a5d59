import { type Clock, type Random, StorageError } from '@robustmq/core';
import { RecentCheck } from '@robustmq/core/internal/runtime';
import { storeErrorKindOf } from './store/advice.ts';
import type { RetryingStore } from './store/retrying.ts';

const INTERVAL_MS = 3_600_000;
const OPTIONS = { priority: 'upkeep', mayBeRefused: true, overwrites: true } as const;

interface CheckParts {
  readonly store: RetryingStore;
  readonly clock: Clock;
  readonly random: Random;
  nextKey(): string;
  warn(warning: string | undefined): void;
}

/**
 * Returns a function that puts one byte in the storage class of sealed segments, hourly until the store accepts it. The
 * first segment may not need that class for weeks. A refusal is only a warning, because all other requests still work.
 */
export function storageClassCheck(setting: string | undefined, parts: CheckParts): () => Promise<void> {
  const { store, random, warn } = parts;
  const checked = new RecentCheck(parts.clock);
  let isAccepted = false;
  const check = async (): Promise<void> => {
    checked.begin()();
    const key = parts.nextKey();
    const put = (lasting: boolean) => store.put(key, [Buffer.from('x')], random.uuid(), { ...OPTIONS, lasting });
    try {
      await put(true);
      isAccepted = true;
      warn(undefined);
    } catch (error) {
      if (!(error instanceof StorageError) || !['refused', 'denied'].includes(storeErrorKindOf(error) ?? '')) return;
      // throws if the store refuses writes in any class
      await put(false);
      warn(
        `The store refuses ${setting}, so no sealed segment can be stored there: ${error.message}. Correct or remove that setting, or allow it in the store`,
      );
    }
    await store.delete(key, OPTIONS);
  };
  return async () => {
    if (setting !== undefined && !isAccepted) await checked.within(INTERVAL_MS, check)?.catch(() => {});
  };
}
