import { type EngineContext, StorageError } from '@robustmq/core';
import { type Database, toStorageError } from './database.ts';
import type { Draft } from './draft.ts';
import type { Settings } from './settings.ts';

interface Operation {
  readonly bytes: number;
  readonly run: (draft: Draft) => unknown;
  readonly resolve: (value: never) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * All changes go through this queue. Operations that arrive during a commit share the next one, with one batch and one
 * sync.
 */
export class Commits {
  readonly #ctx: EngineContext<Settings>;
  readonly #dir: string;
  readonly #database: Database;
  #pending: Operation[] = [];
  #writing: Promise<void> | undefined;
  /** Bytes that may still be written before free disk space is checked again. */
  #capacity = 0;
  #status: 'ok' | 'full' | 'failed' = 'ok';
  #closed = false;

  constructor(ctx: EngineContext<Settings>, dir: string, database: Database) {
    this.#ctx = ctx;
    this.#dir = dir;
    this.#database = database;
  }

  /**
   * @param bytes the size of the data; 0 for operations that must succeed on a full disk
   * @returns the result of `run`, once it is durable and visible. If `run` throws, it has no effect.
   */
  submit<T>(bytes: number, run: (draft: Draft) => T): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      if (this.#closed) reject(new StorageError('CLOSED', 'the engine is closed'));
      else this.#pending.push({ bytes, run, resolve, reject });
      this.#writing ??= this.#writePending();
    });
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#writing;
  }

  async #writePending(): Promise<void> {
    // let the operations of this tick share the commit
    await null;
    while (this.#pending.length > 0) {
      const group = this.#pending;
      this.#pending = [];
      const settle: (() => void)[] = [];
      try {
        if (this.#database.broken) await this.#reopen();
        const draft = this.#database.draft();
        const hasCapacity = await this.#hasCapacity(group);
        for (const work of group) settle.push(this.#run(work, draft, hasCapacity));
        await this.#database.commit(draft);
        for (const each of settle) each();
        this.#report(hasCapacity ? 'ok' : 'full');
      } catch (error) {
        // operations queued in the meantime must be applied after this group, so they fail too
        for (const { reject } of [...group, ...this.#pending.splice(0)]) reject(toStorageError(error, this.#dir));
      }
    }
    this.#writing = undefined;
  }

  /** @returns a function that settles the caller's promise, to be called once the commit is durable */
  #run({ bytes, run, resolve, reject }: Operation, draft: Draft, hasCapacity: boolean): () => void {
    if (bytes > 0 && !hasCapacity)
      return () => reject(new StorageError('DISK_FULL', 'not enough free disk space', { where: this.#dir }));
    const before = draft.changes.length;
    try {
      const value = run(draft) as never; // `submit` guarantees that the types of `run` and `resolve` match
      return () => resolve(value);
    } catch (error) {
      draft.changes.length = before;
      return () => reject(error);
    }
  }

  async #reopen(): Promise<void> {
    try {
      await this.#database.reopen();
      this.#report('ok');
    } catch (error) {
      this.#report('failed');
      throw error;
    }
  }

  /**
   * Whether the disk has space for the group's data. Checking first lets data be rejected before any of it is written,
   * while there is still space to seal, recover and delete.
   */
  async #hasCapacity(group: readonly Operation[]): Promise<boolean> {
    const bytes = group.reduce((sum, work) => sum + work.bytes, 0);
    if (bytes > this.#capacity) {
      const { reserveBytes } = this.#ctx.config;
      // the write itself will report a full disk
      const free = await this.#ctx.fs.freeBytes(this.#dir).catch(() => Number.POSITIVE_INFINITY);
      this.#capacity = Math.min(free - reserveBytes, Math.max(bytes, reserveBytes));
    }
    if (bytes > this.#capacity) return bytes === 0;
    this.#capacity -= bytes;
    return true;
  }

  #report(status: 'ok' | 'full' | 'failed'): void {
    if (status === this.#status) return;
    this.#status = status;
    const details = {
      ok: '',
      full: `free space on the disk of ${this.#dir}, or shorten retention`,
      failed: `the database in ${this.#dir} cannot be reopened; check the disk and restart the node`,
    };
    this.#ctx.health({ status, detail: details[status] });
  }
}
