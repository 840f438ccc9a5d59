import type { DirectoryMarker, Logger } from '@robustmq/core';
import type { Members } from './members.ts';
import { allCopies, type CopyStore } from './replica/replica.ts';

/**
 * Represents this node's disk when its directory was copied or restored from a backup, and so may be older than the
 * rows in Meta say. The replicas that the disk had at startup reject appends, since they may have lost a fence, and are
 * not trusted to determine the end of a segment. The cluster treats the disk as unverified until `Upkeep` has checked
 * every row that references it.
 */
export class RestoredDisk {
  /** The names of the segment copies that the disk had at startup. */
  readonly copies: ReadonlySet<string>;
  readonly #marker: DirectoryMarker;
  readonly #store: CopyStore;
  readonly #logger: Logger;

  private constructor(marker: DirectoryMarker, store: CopyStore, logger: Logger, copies: ReadonlySet<string>) {
    this.copies = copies;
    this.#marker = marker;
    this.#store = store;
    this.#logger = logger;
  }

  static async open(marker: DirectoryMarker, store: CopyStore, logger: Logger): Promise<RestoredDisk> {
    logger.warn(
      {},
      "the journal's directory may be an older copy: its replicas count once they are compared with the others",
    );
    return new RestoredDisk(marker, store, logger, await allCopies(store));
  }

  get isUnverified(): boolean {
    return this.#marker.isCopy;
  }

  /** Whether the replica of an open segment was created by this process. */
  async isCurrent(copy: string): Promise<boolean> {
    if (this.copies.has(copy)) return false;
    return await this.#store.copies.reader(copy).then(
      () => true,
      () => false,
    );
  }

  /** Call once the disk has everything that the rows say it has. */
  async verified(members: Members): Promise<void> {
    await members.join({ isUnverified: false });
    await this.#marker.trust();
    this.#logger.info({}, "the journal's replicas were compared with the others, and count again");
  }
}
