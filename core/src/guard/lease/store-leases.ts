import { FollowedRows } from '../../meta/followed-rows.ts';
import type { Meta } from '../../meta/port.ts';
import { rowsOf } from '../../meta/rows-of.ts';
import { Condition } from '../../runtime/async/condition.ts';
import { describeError, isStorageError, type StorageError } from '../../runtime/errors.ts';
import { type LeaseRow, leaseCodec } from './generation.ts';
import type { LeasedStore } from './lease-values.ts';
import { type LeaseOptions, type StoreEvent, StoreLease } from './store-lease.ts';

/** What a node adds to the context of engines, for the libraries in this repository. */
export interface LeaseContext {
  readonly storeLeases?: StoreLeases;
}

export interface TakenBackup {
  /** Since the backup, including this one. */
  readonly takeovers: number;
  /** The backup was made after this wall time. Negative infinity if no store's row has one. */
  readonly backupAt: number;
}

/** Snapshots leave out this prefix. */
const LEASES = 'cluster/stores/';

/** The leases of one node. */
export class StoreLeases {
  /** The first refusal by any store. */
  refusal: StorageError | undefined;
  onEvent: ((event: StoreEvent) => void) | undefined;
  readonly #options: LeaseOptions & { readonly meta: Meta };
  readonly #leases = new Map<StoreLease, LeasedStore>();
  readonly #changed = new Condition();
  /** A node without such a store watches nothing. */
  #rows: Promise<FollowedRows<LeaseRow>> | undefined;
  #willResume = true;

  constructor(options: LeaseOptions & { readonly meta: Meta }) {
    this.#options = options;
  }

  /** Makes no request to the store. The caller closes the lease. */
  async open(store: LeasedStore): Promise<StoreLease> {
    const key = LEASES + store.id;
    const lease = new StoreLease(store, this.#options, {
      rows: await this.#followRows(),
      read: () => this.#options.meta.get(key).then((found) => found && leaseCodec.decode(found.value, key)),
      willResume: () => this.#willResume,
      refusal: () => this.refusal,
      refused: (error) => {
        this.refusal ??= error;
      },
      noticed: (event) => this.onEvent?.(event),
      closed: () => this.#leases.delete(lease),
    });
    this.#leases.set(lease, store);
    return lease;
  }

  /**
   * Waits for the open leases. If a store was taken over, one node of the cluster runs `resume` while the others wait.
   * After a crash it runs again. Call it before the storage opens.
   */
  async finishTakeOver(resume: (backup: TakenBackup) => Promise<void>): Promise<void> {
    const { meta, node, logger } = this.#options;
    await Promise.all([...this.#leases.keys()].map((lease) => lease.mayTakeOver && lease.acquired()));
    this.#willResume = false;
    const rows = await this.#followRows();
    const taken: { readonly id: string; readonly by: number; readonly revision: number }[] = [];
    let missed = 1;
    let latest = Number.NEGATIVE_INFINITY;
    for await (const { key, value, revision } of rowsOf(meta, LEASES)) {
      const { takenBy, takeovers = 0, resumed = 0, backupAt = latest } = leaseCodec.decode(value, key);
      missed = Math.max(missed, takeovers - resumed);
      latest = Math.max(latest, backupAt);
      if (takenBy !== undefined) taken.push({ id: key.slice(LEASES.length), by: takenBy, revision });
    }
    // its row is cleared last, so all nodes choose the same one
    const last = taken.at(-1);
    if (last === undefined) return;
    logger.warn({ node: last.by }, 'the metadata is being updated from the stores that were taken over');
    if (last.by === node) {
      await resume({ takeovers: missed, backupAt: latest });
      for (const { id } of taken)
        await rows.change(
          id,
          (row) => row && { ...row, takenBy: undefined, backupAt: undefined, resumed: row.takeovers },
        );
    }
    await this.#changed.until(
      () => rows.revisionOf(last.id) > last.revision && rows.get(last.id)?.takenBy === undefined,
    );
  }

  get hasFailingStore(): boolean {
    return [...this.#leases.keys()].some(({ isFailing }) => isFailing);
  }

  warnings(): { readonly code: string; readonly where: string; readonly detail: string }[] {
    return [...this.#leases].flatMap(([{ writeError }, { where }]) => {
      if (writeError === undefined) return [];
      const detail = `the store's lease cannot be written, so the store may take no writes after a restart: ${describeError(writeError)}`;
      return { code: 'LEASE_FAILING', where, detail };
    });
  }

  /** Whether the store with this id keeps all of its data, in case it is given back to its previous owner. */
  sparesAll(id: string, withinMs: number): boolean {
    return [...this.#leases].some(([lease, own]) => own.id === id && lease.sparedWithin(withinMs) === 'all');
  }

  /** Reports a refusal that would have stopped the node's start, if the store had answered by then. */
  onLateRefusal(refused: (error: StorageError) => void): void {
    for (const lease of this.#leases.keys())
      lease.acquired().catch((error: unknown) => isStorageError(error, 'INSTANCE_CHANGED') && refused(error));
  }

  async close(): Promise<void> {
    await Promise.all([...this.#leases.keys()].map((lease) => lease.close()));
    await (await this.#rows)?.close();
  }

  #followRows(): Promise<FollowedRows<LeaseRow>> {
    const took = (changed: string): void => {
      for (const [lease, { id }] of this.#leases) if (id === changed) lease.rowChanged();
      this.#changed.notifyAll();
    };
    this.#rows ??= FollowedRows.open({ ...this.#options, prefix: LEASES, codec: leaseCodec, took }).catch(
      (error: unknown) => {
        this.#rows = undefined;
        throw error;
      },
    );
    return this.#rows;
  }
}
