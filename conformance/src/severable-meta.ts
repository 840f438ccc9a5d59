import { type Meta, StorageError } from '@robustmq/core';

/** One process's connection to Meta. After a crash, no call gets through. */
export class SeverableMeta implements Meta {
  readonly #meta: Meta;
  #cut = false;

  constructor(meta: Meta) {
    this.#meta = meta;
  }

  cut(): void {
    this.#cut = true;
  }

  get: Meta['get'] = (key) => this.#callUnlessCut(() => this.#meta.get(key));
  list: Meta['list'] = (options) => this.#callUnlessCut(() => this.#meta.list(options));
  commit: Meta['commit'] = (mutation) => this.#callUnlessCut(() => this.#meta.commit(mutation));
  commitEach: Meta['commitEach'] = (mutations) => this.#callUnlessCut(() => this.#meta.commitEach(mutations));
  watch: Meta['watch'] = (options) => this.#untilCut(this.#meta.watch(options));

  async *#untilCut<T>(events: AsyncIterable<T>): AsyncGenerator<T> {
    for await (const event of events) if (!this.#cut) yield event;
  }

  async #callUnlessCut<T>(call: () => Promise<T>): Promise<T> {
    if (this.#cut) throw new StorageError('META_UNAVAILABLE', 'This process has crashed');
    return await call();
  }
}
