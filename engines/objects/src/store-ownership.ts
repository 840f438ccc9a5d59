import { createHash } from 'node:crypto';
import { type Clock, isStorageError, type Random, type RetryingMeta, StorageError, sleep } from '@robustmq/core';
import { Backoff, RecentCheck, type StoreLease, settlesWithin } from '@robustmq/core/internal';
import type { ObjectBackend } from './backend.ts';
import { MARKER_OBJECT, type ObjectNames } from './keys.ts';
import { MEDIUM_KEY, type MediumRow, mediumCodec } from './meta/rows.ts';
import { storeErrorKindOf } from './store/advice.ts';
import type { RetryingStore } from './store/retrying.ts';
import type { RetryingOptions } from './store/retrying-options.ts';

export const MARKER_BYTES = 256;
/** Maximum age of the last ownership check when something is deleted. */
const MAX_CHECK_AGE_MS = 10_000;
/** The interval between ownership checks while nothing is being deleted. */
const CHECK_INTERVAL_MS = 5 * 60_000;
const FIRST_RETRY_MS = 200;
const MAX_RETRY_MS = 5000;
/** Callers that need the store get an error once it has been unavailable for this long. */
const UNAVAILABLE_AFTER_MS = 5000;
/**
 * The retry timeout for requests of the first check. It is short because a node can start without its store, and data
 * on other engines should not wait for it.
 */
const FIRST_TIMEOUT_MS = 2000;
/** How long the start waits for the first check. A request to a store that hangs takes much longer to time out. */
const OPEN_WAIT_MS = 5000;

/**
 * Derives the marker's uid from its content, so that the marker can be identified when its body is no longer readable.
 */
export function uidOfMarker(mark: string): string {
  return createHash('sha256').update(mark).digest('hex').slice(0, 32);
}

/**
 * Returns the marker's content after a restore. It tells the cluster that wrote the archive that it is no longer the
 * owner.
 */
export function markerAfterRestore(
  cluster: string,
  { clock, random }: Pick<OwnershipOptions, 'clock' | 'random'>,
): string {
  return `${cluster} restored ${new Date(clock.wall()).toISOString()} ${random.uuid()}`;
}

/** Returns the id of the cluster that owns this instance's objects, generating it on first use. */
export async function clusterOf(meta: RetryingMeta, random: Random): Promise<string> {
  for (;;) {
    const found = await meta.get(MEDIUM_KEY);
    if (found !== undefined) return mediumCodec.decode(found.value, found.key).cluster;
    await meta.commit({
      id: random.uuid(),
      guards: [{ key: MEDIUM_KEY, revision: 0 }],
      puts: [{ key: MEDIUM_KEY, value: mediumCodec.encode({ cluster: random.uuid(), marked: false }) }],
    });
  }
}

export interface OwnershipOptions {
  readonly meta: RetryingMeta;
  readonly store: RetryingStore;
  readonly names: ObjectNames;
  readonly clock: Clock;
  readonly random: Random;
  readonly place: ObjectBackend['place'];
  readonly retryTimeoutMs: number;
  /** The marker cannot tell a cluster from its copies. Only a node provides a lease. */
  openLease(markerUid: string): Promise<StoreLease> | undefined;
  /** Called when the store has answered for the first time. */
  prepare(mayWrite: boolean): Promise<void>;
  /** Called with the error when ownership cannot be confirmed, and with `undefined` once it is confirmed. */
  onError(error: StorageError | undefined): void;
  /** Reports why the lease cannot be written, and later that it was. */
  onUnwritable(error: StorageError | undefined): void;
  /** Creates the container (a bucket), if the settings ask for it. */
  readonly createPlace?: () => Promise<void>;
}

/**
 * Verifies that this is the store that Meta describes and that this cluster still owns it. It uses a marker object that
 * names the cluster and changes when the archive is restored into another cluster. No other store error keeps a node
 * from starting: callers that need the instance wait and then get the error.
 */
export class StoreOwnership {
  readonly #options: OwnershipOptions;
  /** Set while the first check outlasts {@link open}. */
  #opening: Promise<void> | undefined;
  #confirmed: Promise<void> | undefined;
  /** The error that prevents confirmation, and since when, in monotonic ms. */
  #failure: { readonly error: StorageError; readonly since: number } | undefined;
  readonly #closing = new AbortController();
  readonly #checked: RecentCheck;
  /** Set when this cluster no longer owns the store. */
  #lost: StorageError | undefined;
  #lease: StoreLease | undefined;

  constructor(options: OwnershipOptions) {
    this.#options = options;
    this.#checked = new RecentCheck(options.clock);
  }

  /** Makes the first ownership check. @throws INSTANCE_CHANGED, but none of the store's other errors */
  async open(): Promise<void> {
    this.#lease = await this.#options.openLease(uidOfMarker(expectedMarker((await this.#loadRow()).row)));
    const checked = this.#firstCheck();
    if (await settlesWithin(this.#options.clock, OPEN_WAIT_MS, checked)) return;
    this.#opening = checked.then(
      () => {
        this.#opening = undefined;
      },
      (error: unknown) => {
        if (error instanceof StorageError && !this.#closing.signal.aborted) this.#options.onError(error);
        throw error;
      },
    );
    this.#opening.catch(() => {}); // callers of `confirmed` get the error
  }

  async #firstCheck(): Promise<void> {
    try {
      await this.#check({ retryTimeoutMs: Math.min(FIRST_TIMEOUT_MS, this.#options.retryTimeoutMs) });
      this.#confirmed = Promise.resolve();
    } catch (error) {
      if (!(error instanceof StorageError) || isFinal(error)) throw error;
      this.#recordFailure(error);
      this.#confirmed = this.#keepTrying();
      this.#confirmed.catch(() => {}); // callers of `confirmed` get the error
    }
  }

  /**
   * Resolves once ownership has been confirmed at least once.
   * @throws STORE_UNAVAILABLE, with a hint, if the store has been unavailable for a while
   */
  async confirmed(): Promise<void> {
    if (this.#opening !== undefined) await this.#opening;
    if (this.#failure === undefined || this.#confirmed === undefined) return await this.#confirmed;
    const { clock } = this.#options;
    const leftMs = Math.max(0, this.#failure.since + UNAVAILABLE_AFTER_MS - clock.monotonic());
    if (!(await settlesWithin(clock, leftMs, this.#confirmed))) throw this.#unavailableError();
  }

  /** Call this before a write. It makes no request once it has succeeded. @throws INSTANCE_CHANGED */
  async writable(): Promise<void> {
    await this.confirmed();
    this.throwIfLost();
    await this.#lease?.acquire();
  }

  /** Call this after a write of records. */
  noteChange(): void {
    this.#lease?.noteChange();
  }

  /**
   * Runs before each attempt of each request that changes the store, apart from the marker and the lease.
   * @throws INSTANCE_CHANGED
   */
  beforeChange(key: string, mayDestroy: boolean): Promise<void> | undefined {
    if (this.#lease === undefined || key === this.#options.names.keyOf(MARKER_OBJECT)) return undefined;
    const lease = this.#lease;
    return mayDestroy ? this.writable().then(() => lease.confirm()) : this.writable();
  }

  sparedWithin(ms: number): 'all' | 'unknown' | undefined {
    return this.#lease?.sparedWithin(ms);
  }

  /** Uses the result of the last check. @throws INSTANCE_CHANGED */
  throwIfLost(): void {
    if (this.#lost !== undefined) throw this.#lost;
  }

  /** Call this before a deletion. @throws INSTANCE_CHANGED, or the error that prevents the ownership check */
  async deletable(): Promise<void> {
    await this.#ensureOwned(MAX_CHECK_AGE_MS);
  }

  /** Call this periodically. @throws INSTANCE_CHANGED */
  async poll(): Promise<void> {
    await this.#ensureOwned(CHECK_INTERVAL_MS);
  }

  /** Returns a promise if it still needs the store. */
  close(): Promise<void> | undefined {
    this.#closing.abort();
    return this.#lease?.close();
  }

  async #ensureOwned(withinMs: number): Promise<void> {
    await this.confirmed();
    await this.#checked.within(withinMs, () => this.#recheck());
    this.throwIfLost();
  }

  async #recheck(): Promise<void> {
    const { names, onError } = this.#options;
    const succeeded = this.#checked.begin();
    const { row } = await this.#loadRow();
    const mark = await this.#readMarker(names.keyOf(MARKER_OBJECT), row, { priority: 'upkeep' });
    succeeded();
    const before = this.#lost;
    this.#lost = mark === expectedMarker(row) ? undefined : this.#ownershipLostError(mark, row);
    if (before?.message !== this.#lost?.message) onError(this.#lost);
  }

  async #keepTrying(): Promise<void> {
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    for (;;) {
      await sleep({ clock: this.#options.clock, signal: this.#closing.signal }, backoff.next());
      if (this.#closing.signal.aborted) throw new StorageError('CLOSED', 'The engine is closed');
      try {
        await this.#check();
        this.#failure = undefined;
        this.#options.onError(undefined);
        return;
      } catch (cause) {
        const error =
          cause instanceof StorageError
            ? cause
            : new StorageError('IO_ERROR', 'The request to the store failed', { retryable: true, cause });
        this.#recordFailure(error);
        if (isFinal(error)) throw error;
      }
    }
  }

  #recordFailure(error: StorageError): void {
    this.#failure = { error, since: this.#failure?.since ?? this.#options.clock.monotonic() };
    this.#options.onError(error);
  }

  #unavailableError(): StorageError {
    const { code = 'STORE_UNAVAILABLE', message = 'The store has not answered yet', hint } = this.#failure?.error ?? {};
    const why = code === 'STORE_UNAVAILABLE' ? message : `${code}: ${message}`;
    return new StorageError('STORE_UNAVAILABLE', why, {
      outcome: 'none',
      ...(hint === undefined ? {} : { hint }),
    });
  }

  async #check(options: RetryingOptions = {}): Promise<void> {
    const { meta, store, names, random, place, onUnwritable } = this.#options;
    const succeeded = this.#checked.begin();
    const { row, revision } = await this.#loadRow();
    const key = names.keyOf(MARKER_OBJECT);
    const mark = await this.#readMarkerOrCreate(key, row, options);
    if (mark === undefined ? row.marked : mark !== expectedMarker(row) && mark.startsWith(row.cluster))
      throw this.#ownershipLostError(mark, row);
    if (mark === undefined)
      await store.put(key, [Buffer.from(expectedMarker(row))], uidOfMarker(expectedMarker(row)), options);
    // If the marker was just put, read it back, because the endpoint may not be an object store at all.
    if ((mark ?? (await this.#readMarker(key, row, options))) !== expectedMarker(row))
      throw new StorageError(
        'STORE_MISCONFIGURED',
        `The endpoint returned different data than was written (${store.where}, ${key})`,
        {
          hint: `Check ${place.settings}: it is another kind of store, or another program writes into this ${place.noun} under the same names`,
        },
      );
    // a store that refuses writes can still be read, and each write asks for the lease again
    const refusal = await this.#lease?.acquire().catch((error: unknown) => {
      if (!(error instanceof StorageError) || isFinal(error)) throw error;
      return error;
    });
    if (refusal !== undefined && refusal.code !== 'DISK_FULL') {
      onUnwritable(refusal);
      const clear = (): void => onUnwritable(undefined);
      this.#lease?.acquired().then(clear, clear);
    }
    await this.#options.prepare(refusal === undefined);
    succeeded();
    if (row.marked) return;
    await meta.commit({
      id: random.uuid(),
      guards: [{ key: MEDIUM_KEY, revision }],
      puts: [{ key: MEDIUM_KEY, value: mediumCodec.encode({ ...row, marked: true }) }],
    });
  }

  async #loadRow(): Promise<{ readonly row: MediumRow; readonly revision: number }> {
    const found = await this.#options.meta.get(MEDIUM_KEY);
    if (found === undefined)
      throw new StorageError('CORRUPT', 'Meta has no record of this object store', { where: MEDIUM_KEY });
    return { row: mediumCodec.decode(found.value, found.key), revision: found.revision };
  }

  /**
   * Reads the marker, creating the container if necessary. A container that once held data is not recreated, because
   * its data would appear to have been deleted.
   */
  async #readMarkerOrCreate(key: string, row: MediumRow, options: RetryingOptions): Promise<string | undefined> {
    const { createPlace } = this.#options;
    try {
      return await this.#readMarker(key, row, options);
    } catch (error) {
      // S3 also denies access to a missing object if the user may not list the bucket. Treating the marker as missing
      // is safe, because a marker with this name can only be ours.
      if (!row.marked && storeErrorKindOf(error) === 'denied') return undefined;
      if (createPlace === undefined || row.marked || storeErrorKindOf(error) !== 'no-bucket') throw error;
      await createPlace();
      return await this.#readMarker(key, row, options);
    }
  }

  #ownershipLostError(mark: string | undefined, { cluster }: MediumRow): StorageError {
    const { store, names, place } = this.#options;
    const where = `${store.where}, ${names.keyOf(MARKER_OBJECT)}`;
    if (mark?.startsWith(cluster) !== true)
      return new StorageError('INSTANCE_CHANGED', `The ${place.noun} has no marker of this cluster (${where})`, {
        hint: `It is another ${place.noun}, or it was emptied: correct ${place.settings}; if the data is really gone, configure a new instance name, and give the old one up with \`topic recover --accept-loss\``,
      });
    const [, , at] = mark.split(' ');
    return new StorageError(
      'INSTANCE_CHANGED',
      `This cluster's archive now belongs to another cluster${at === undefined ? '' : `, which restored it at ${at}`}: nothing is written or deleted there any more (${where})`,
      {
        hint: 'Leave this node off and use the one that restored the archive. To reach data that only this machine has, start it without this instance in the configuration. If this node should own the archive, restore it into a new data directory here: `robust-server archive restore`',
      },
    );
  }

  /**
   * Returns the marker's content. Uses GET, because S3's response to a HEAD does not distinguish a missing object from
   * a missing bucket.
   */
  async #readMarker(key: string, row: MediumRow, options: RetryingOptions): Promise<string | undefined> {
    try {
      return Buffer.from((await this.#options.store.getTail(key, MARKER_BYTES, options)).bytes).toString();
    } catch (error) {
      if (isStorageError(error, 'SEGMENT_LOST')) return undefined;
      if (storeErrorKindOf(error) === 'frozen' && (await this.#isOwnFrozenMarker(key, row, options)))
        return expectedMarker(row);
      throw error;
    }
  }

  /**
   * A lifecycle rule may have moved the marker to a storage class that cannot be read. HEAD still returns its metadata.
   */
  async #isOwnFrozenMarker(key: string, row: MediumRow, options: RetryingOptions): Promise<boolean> {
    const found = await this.#options.store.head(key, options);
    if (found?.uid === uidOfMarker(expectedMarker(row))) return true;
    // the first releases put the marker with an arbitrary uid, so compare sizes: a restored archive's marker is longer
    return row.mark === undefined && found?.bytes === expectedMarker(row).length;
  }
}

/** Whether retrying is pointless, whatever the store answers later. */
function isFinal(error: StorageError): boolean {
  if (error.code === 'INSTANCE_CHANGED' || error.code === 'CLOSED') return true;
  // these errors are final only if they come from Meta, not from the store
  return (error.code === 'CORRUPT' || error.code === 'FORMAT_TOO_NEW') && storeErrorKindOf(error) === undefined;
}

function expectedMarker({ cluster, mark }: MediumRow): string {
  return mark ?? cluster;
}
