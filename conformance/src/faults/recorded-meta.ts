import type { Meta, MetaCommitResult, MetaMutation } from '@robustmq/core';
import type { RecordedLog } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';

/** A Meta that can be restored to any point of the recording. */
export class RecordedMeta extends MemoryMeta {
  readonly #log: RecordedLog;
  readonly #mutations: MetaMutation[] = [];

  constructor(log: RecordedLog) {
    super();
    this.#log = log;
  }

  override async commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    const committing = super.commit(mutation);
    this.#log.mark({ meta: this.#mutations.push(mutation) });
    return await committing;
  }

  /** Number of commits so far. */
  get commits(): number {
    return this.#mutations.length;
  }

  /** The state after the first `count` commits. */
  after(count: number): Promise<Meta> {
    return this.#replay(count, new MemoryMeta());
  }

  /** The state after the first `count` commits, for another recording to continue from. */
  continueFrom(count: number, log: RecordedLog): Promise<RecordedMeta> {
    return this.#replay(count, new RecordedMeta(log));
  }

  async #replay<M extends Meta>(count: number, into: M): Promise<M> {
    for (const mutation of this.#mutations.slice(0, count)) await into.commit(mutation);
    return into;
  }
}

export interface MetaMark {
  /** Number of commits so far. */
  readonly meta: number;
}
