import { isStorageError, StorageError } from '@robustmq/core';
import { type FollowedRow, FollowedRows, type FollowedRowsOptions } from '@robustmq/core/internal/meta';
import { TABLE_ROWS } from '@robustmq/core/internal/settings';
import { HeadIndex } from './head-index.ts';
import { headOf, keyOf, type TableHead, type TableRow, tableCodec } from './table-row.ts';

export type StoredTable = FollowedRow<TableRow>;

type Options = Pick<FollowedRowsOptions<TableHead>, 'meta' | 'clock' | 'random' | 'logger'>;

const MAX_UPDATE_ATTEMPTS = 10;

/** Reads and changes the tables' rows in Meta, and keeps their heads in memory. */
export class TableRows {
  readonly #options: Options;
  readonly #heads: FollowedRows<TableHead>;
  readonly #index: HeadIndex;

  private constructor(options: Options, heads: FollowedRows<TableHead>, index: HeadIndex) {
    this.#options = options;
    this.#heads = heads;
    this.#index = index;
  }

  static async open(options: Options): Promise<TableRows> {
    const codec = { ...tableCodec, decode: (value: Uint8Array, key: string) => headOf(tableCodec.decode(value, key)) };
    const index = new HeadIndex();
    const took = (key: string, known: FollowedRow<TableHead> | undefined): void => index.update(key, known?.row);
    const heads = await FollowedRows.open<TableHead>({ ...options, prefix: TABLE_ROWS, codec, took });
    return new TableRows(options, heads, index);
  }

  head(key: string): TableHead | undefined {
    return this.#heads.get(key);
  }

  headById(id: string): TableHead | undefined {
    return this.#index.byId(id);
  }

  headsByTopic(name: string): Iterable<TableHead> {
    return this.#index.byTopic(name);
  }

  *heads(): Generator<TableHead> {
    for (const [, head] of this.#heads.entries()) yield head;
  }

  async read(key: string): Promise<StoredTable | undefined> {
    const found = await this.#options.meta.get(TABLE_ROWS + key);
    return found && { row: tableCodec.decode(found.value, found.key), revision: found.revision };
  }

  /** @throws META_GUARD_FAILED unless the row still has `revision` (0: there is no row) */
  async write(row: TableRow, revision: number): Promise<StoredTable> {
    return { row, revision: await this.#commit(keyOf(row), revision, row) };
  }

  /** Changes a row, and retries after conflicts. Does nothing if there is none, or `change` returns undefined. */
  async update(key: string, change: (row: TableRow) => TableRow | undefined): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const stored = await this.read(key);
      const row = stored && change(stored.row);
      if (stored === undefined || row === undefined) return;
      try {
        await this.write(row, stored.revision);
        return;
      } catch (error) {
        if (!isStorageError(error, 'META_GUARD_FAILED') || attempt === MAX_UPDATE_ATTEMPTS) throw error;
      }
    }
  }

  /** @throws META_GUARD_FAILED */
  async delete({ row, revision }: StoredTable): Promise<void> {
    await this.#commit(keyOf(row), revision, undefined);
  }

  close(): Promise<void> {
    return this.#heads.close();
  }

  async #commit(name: string, revision: number, row: TableRow | undefined): Promise<number> {
    const { meta, random } = this.#options;
    const key = TABLE_ROWS + name;
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key, revision }],
      ...(row === undefined ? { deletes: [key] } : { puts: [{ key, value: tableCodec.encode(row) }] }),
    });
    if (!result.ok)
      throw new StorageError('META_GUARD_FAILED', 'the table was changed concurrently', { retryable: true });
    this.#heads.take(name, row && headOf(row), result.revision);
    return result.revision;
  }
}
