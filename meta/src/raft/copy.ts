/**
 * Transfers a full copy of one member's rows to a member that is new or has fallen behind the retained log. The copy is
 * written next to the existing rows and replaces them by a rename.
 */
import { rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeFileSystem, StorageError } from '@robustmq/core';
import { Level } from 'level';
import type { Database, RowsCopy, SealedPair } from '../level-rows.ts';
import { unseal } from '../sealed-row.ts';
import { ByteReader, ByteWriter } from './bytes.ts';

const PART_BYTES: number = 1024 * 1024;
const ROWS = 0;
/** The final part, which carries Raft's snapshot message. */
const END = 1;

/** Sends the parts in sequence. `call` resolves when the other member has the part on disk. */
export async function sendCopy(
  copy: RowsCopy,
  message: Uint8Array,
  call: (part: Uint8Array) => Promise<unknown>,
): Promise<void> {
  try {
    let count = 0;
    let part = newPart(count);
    for await (const [key, sealed] of copy.rows) {
      part.text(key).bytes(sealed);
      if (part.size < PART_BYTES) continue;
      await call(part.done());
      part = newPart(++count);
    }
    await call(part.done());
    await call(
      new ByteWriter()
        .u8(END)
        .u32(count + 1)
        .bytes(message)
        .done(),
    );
  } finally {
    await copy.close();
  }
}

function newPart(count: number): ByteWriter {
  return new ByteWriter().u8(ROWS).u32(count);
}

/** Manages the directories of a member's rows and of a received copy. */
export class RowsDirectory {
  readonly path: string;
  readonly #copy: string;
  readonly #old: string;
  readonly #parent: string;
  #receiving: { readonly from: number; readonly db: Database; parts: number } | undefined;

  constructor(parent: string) {
    this.#parent = parent;
    this.path = join(parent, 'rows');
    this.#copy = join(parent, 'rows.copy');
    this.#old = join(parent, 'rows.old');
  }

  /** Whether rows exist, which means that this is a member's directory. Completes a swap that a crash interrupted. */
  async exists(): Promise<boolean> {
    if (!(await exists(this.path))) {
      if (!(await exists(this.#old))) return false;
      // the copy was complete before the old rows were moved aside
      await rename((await exists(this.#copy)) ? this.#copy : this.#old, this.path);
      await nodeFileSystem.syncDirectory(this.#parent);
    }
    await this.#clean();
    return true;
  }

  /**
   * Receives one part.
   * @returns Raft's message after the last part; the caller then calls `swap` or `drop`.
   * @throws INVALID_ARGUMENT, CORRUPT
   */
  async take(from: number, bytes: Uint8Array): Promise<Uint8Array | undefined> {
    const reader = new ByteReader(bytes);
    const [kind, count] = [reader.u8(), reader.u32()];
    if (kind === ROWS && count === 0) {
      await this.drop();
      await nodeFileSystem.mkdir(this.#copy);
      const db: Database = new Level(this.#copy, { valueEncoding: 'view' });
      await db.open();
      this.#receiving = { from, db, parts: 0 };
    }
    const receiving = this.#receiving;
    if (receiving === undefined || receiving.from !== from || receiving.parts !== count)
      throw new StorageError('INVALID_ARGUMENT', `part ${count} of a metadata copy arrived out of order`);
    if (kind === END) {
      await receiving.db.close();
      this.#receiving = undefined;
      return reader.bytes();
    }
    receiving.parts++;
    const batch = receiving.db.batch();
    while (!reader.isAtEnd) {
      const [key, sealed]: SealedPair = [reader.text(), reader.bytes()];
      if (unseal(key, sealed) === undefined) throw new StorageError('CORRUPT', `the row ${key} arrived damaged`);
      batch.put(key, sealed);
    }
    await batch.write({ sync: true });
    return undefined;
  }

  /** Discards the received parts. */
  async drop(): Promise<void> {
    await this.#receiving?.db.close();
    this.#receiving = undefined;
    await this.#clean();
  }

  /** Replaces the rows, which must be closed, with the copy. `prepare` may write to the copy first. */
  async swap(prepare: (path: string) => Promise<void>): Promise<void> {
    await prepare(this.#copy);
    await rename(this.path, this.#old);
    await rename(this.#copy, this.path);
    await nodeFileSystem.syncDirectory(this.#parent);
    await this.#clean();
  }

  async #clean(): Promise<void> {
    for (const path of [this.#copy, this.#old]) await rm(path, { recursive: true, force: true });
  }
}

async function exists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}
