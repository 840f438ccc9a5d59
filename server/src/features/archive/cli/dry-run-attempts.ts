import { isStorageError, StorageError } from '@robustmq/core';

const MAX_ATTEMPTS = 4;

/** A running cluster replaces objects while a dry run reads them, so a loss counts only once it was found twice. */
export class DryRunAttempts {
  readonly #seen = new Set<string>();
  #isConfirmed = false;

  async run(attempt: () => Promise<number>): Promise<number> {
    for (let count = 1; ; count++)
      try {
        return await attempt();
      } catch (cause) {
        if (this.#isConfirmed || !isStorageError(cause, 'SEGMENT_LOST')) throw cause;
        if (count === MAX_ATTEMPTS)
          throw new StorageError('STORE_UNAVAILABLE', `could not check the archive, which changed ${count} times`, {
            cause,
            hint: 'Run the command again when the cluster is less busy, or closer to the store',
          });
      }
  }

  /** Ends the attempt, unless an earlier one lacked some of the same records. */
  confirm(keys: readonly string[], isCertain = false): void {
    this.#isConfirmed = isCertain || keys.some((key) => this.#seen.has(key));
    for (const key of keys) this.#seen.add(key);
    if (!this.#isConfirmed) throw new StorageError('SEGMENT_LOST', 'records are missing from the archive');
  }
}
