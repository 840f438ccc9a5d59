/**
 * An instance's manifest row during one round of writing. A document's number is reserved in Meta before the document
 * is written, so that two processes never write different bytes under one number. The row is read before the chains,
 * and each change fails if another node has changed it since. So a higher number never has older contents.
 */
import type { Meta } from '../meta/port.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Random } from '../runtime/world.ts';
import { type ManifestRow, manifestKey, manifestRowCodec, NEW_MANIFESTS } from './manifest-row.ts';

interface LedgerOptions {
  readonly meta: Meta;
  readonly random: Random;
  readonly instance: string;
}

export class ManifestLedger {
  row: ManifestRow;
  readonly #options: LedgerOptions;
  #revision: number;

  private constructor(options: LedgerOptions, row: ManifestRow, revision: number) {
    this.#options = options;
    this.row = row;
    this.#revision = revision;
  }

  static async read(options: LedgerOptions): Promise<ManifestLedger> {
    const found = await options.meta.get(manifestKey(options.instance));
    const row = found === undefined ? NEW_MANIFESTS : manifestRowCodec.decode(found.value, found.key);
    return new ManifestLedger(options, row, found?.revision ?? 0);
  }

  /** This ledger, or a new one if another node or a commit without a reply has changed the row. */
  async current(): Promise<ManifestLedger> {
    const fresh = await ManifestLedger.read(this.#options);
    return fresh.#revision === this.#revision ? this : fresh;
  }

  /** @returns the first of `count` consecutive document numbers */
  async reserve(count: number): Promise<number> {
    const { next } = this.row;
    await this.change({ next: next + count });
    return next;
  }

  /** @throws META_GUARD_FAILED */
  async change(changes: Partial<ManifestRow>): Promise<void> {
    const { meta, random, instance } = this.#options;
    const key = manifestKey(instance);
    const row = { ...this.row, ...changes };
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key, revision: this.#revision }],
      puts: [{ key, value: manifestRowCodec.encode(row) }],
    });
    if (!result.ok)
      throw new StorageError('META_GUARD_FAILED', 'another node is writing manifests for this instance', {
        where: key,
        retryable: true,
      });
    this.row = row;
    this.#revision = result.revision;
  }
}
