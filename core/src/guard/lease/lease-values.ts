/**
 * The values of a lease in its store. Each is written once, because some stores refuse an overwrite or limit the
 * versions of a key:
 *
 *     generation-SLOT   the owner writes the next one at its start and stop, after changes, and in answer to a claim
 *     claim-NUMBER      written by a process that cannot tell whether the last owner is still running
 *
 * Two values with plain names are overwritten, but rarely, and nothing depends on such a write:
 *
 *     generation        says where to look for the newest slot after an expiry rule has removed the old ones
 *     claim             its absence shows that the store was emptied; the owner answers a change like a claim
 */
import type { StorageError } from '../../runtime/errors.ts';
import { type Generation, parseGeneration, type StoredGenerations } from './generation.ts';
import { findNewest, removeOld } from './slots.ts';

export interface LeasedStore {
  /** The same on all nodes and in all copies of them. */
  readonly id: string;
  readonly where: string;
  /** These lengthen the intervals, for a store with a request budget. */
  readonly minPollMs?: number;
  readonly minAdvanceMs?: number;
  /** Returns no bytes for a value that exists but cannot be read. */
  get(name: string): Promise<Uint8Array | undefined>;
  put(name: string, value: Buffer): Promise<unknown>;
  delete(name: string): Promise<unknown>;
  /** Called once if the store turns out to belong to another process. */
  lost?(error: StorageError): void;
}

export class LeaseValues {
  readonly #store: LeasedStore;
  /** The newest slot that this process has read. */
  #slot = 0;

  constructor(store: LeasedStore) {
    this.#store = store;
  }

  async generations(hint = 0, isThorough = false): Promise<StoredGenerations> {
    const plainText = await this.#get('generation');
    const plain = parseGeneration(plainText);
    // an expiry rule removes the slots that lead from an old hint, but the plain generation is then written again
    const from = Math.max(hint, this.#slot, plain?.slot ?? 0);
    const newest = await findNewest((slot) => this.#get(`generation-${slot}`), from, isThorough);
    this.#slot = newest?.slot ?? this.#slot;
    const numbered = parseGeneration(newest?.text);
    const nextSlot = newest === undefined ? Math.max(from, 1) : newest.slot + 1;
    return {
      plain,
      numbered,
      nextSlot,
      cleared: numbered?.cleared ?? nextSlot - 1,
      isUnreadable: newest === undefined ? plainText !== undefined && plain === undefined : numbered === undefined,
    };
  }

  /** @returns false if the store refused it, because another process has just used that slot */
  putGeneration(generation: Generation): Promise<boolean> {
    return this.#create(`generation-${generation.slot}`, JSON.stringify(generation));
  }

  /** Never rejects. @returns the `cleared` of the next generation */
  removeGenerations({ cleared, nextSlot }: StoredGenerations): Promise<number> {
    return removeOld((slot) => this.#store.delete(`generation-${slot}`), cleared, nextSlot - 1);
  }

  async hasClaim(number: number): Promise<boolean> {
    return (await this.#get(`claim-${number}`)) !== undefined;
  }

  async putClaim(number: number, token: string): Promise<void> {
    if (!(await this.hasClaim(number))) await this.#create(`claim-${number}`, token);
  }

  /** Never rejects. */
  async removeClaim(number: number): Promise<void> {
    await this.#store.delete(`claim-${number}`).catch(() => {});
  }

  plainClaim(): Promise<string | undefined> {
    return this.#get('claim');
  }

  /** Never rejects. @returns whether it was stored */
  putPlain(name: 'generation' | 'claim', text: string): Promise<boolean> {
    return this.#store.put(name, Buffer.from(text)).then(
      () => true,
      () => false,
    );
  }

  async #create(name: string, text: string): Promise<boolean> {
    try {
      await this.#store.put(name, Buffer.from(text));
      return true;
    } catch (error) {
      // a write-once store also refuses the retry after a lost reply
      const found = await this.#get(name).catch(() => undefined);
      if (found === undefined) throw error;
      return found === text;
    }
  }

  async #get(name: string): Promise<string | undefined> {
    const value = await this.#store.get(name);
    return value && Buffer.from(value).toString();
  }
}
