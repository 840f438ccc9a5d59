/**
 * Records the true size of the files to which earlier releases appended segments. An append that failed, or whose
 * process crashed before its commit, left records at the end of a file that no row knows about. Once measured, they
 * count as deleted data (../pending-erasure.ts).
 */
import { isStorageError } from '@robustmq/core';
import type { Environment } from '../environment.ts';
import { isSharedObject } from '../keys.ts';
import { type ObjectRow, objectCodec, objectKey } from '../meta/rows.ts';

/** HDFS reports the final length only once the writer's lease has expired, which takes up to an hour. */
const SETTLE_MS = 60 * 60 * 1000;

export interface StoredObject {
  readonly object: string;
  readonly row: ObjectRow;
  readonly revision: number;
}

export class FileSizes {
  readonly #environment: Environment;
  /** `since` is when the file was first seen closed, in monotonic ms. */
  #unmeasured = new Map<string, StoredObject & { readonly since: number }>();

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /** Call with all objects that are in use but can get no more references. */
  found(objects: readonly StoredObject[]): void {
    if (!this.#environment.hasFiles) return;
    const now = this.#environment.clock.monotonic();
    const files = objects.filter(({ object, row }) => isSharedObject(object) && row.isFinal !== true);
    const before = this.#unmeasured;
    this.#unmeasured = new Map(
      files.map((file) => [file.object, { ...file, since: before.get(file.object)?.since ?? now }]),
    );
  }

  /** @returns requests made to the store */
  async measure(requests: number, signal: AbortSignal): Promise<number> {
    const { clock, store, names, meta, random, logger } = this.#environment;
    let used = 0;
    try {
      for (const { object, row, revision, since } of this.#unmeasured.values()) {
        if (used >= requests || signal.aborted) break;
        if (clock.monotonic() - since < SETTLE_MS) continue;
        // after a failure, the next scan finds the file again
        this.#unmeasured.delete(object);
        used++;
        const found = await store.head(names.keyOf(object), { priority: 'upkeep' });
        if (found === undefined) continue;
        const key = objectKey(object);
        const value = objectCodec.encode({ ...row, bytes: Math.max(found.bytes, row.bytes ?? 0), isFinal: true });
        await meta.commit({ id: random.uuid(), guards: [{ key, revision }], puts: [{ key, value }] });
      }
    } catch (error) {
      if (!isStorageError(error, 'CLOSED')) logger.warn({ err: error }, 'could not get the size of a file yet');
    }
    return used;
  }
}
