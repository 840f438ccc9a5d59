import type { ArchiveReader } from '@robustmq/core';

/** Closes archive readers at the end of an `await using` block. Node 22 has no `AsyncDisposableStack`. */
export class OpenReaders implements AsyncDisposable {
  readonly #readers: ArchiveReader[] = [];

  add(reader: ArchiveReader): ArchiveReader {
    this.#readers.push(reader);
    return reader;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const results = await Promise.allSettled(this.#readers.splice(0).map(async (reader) => reader.close()));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }
}
