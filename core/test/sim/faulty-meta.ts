import { StorageError, sleep } from '@robustmq/core';

/** Fault injection for Meta, shared by all nodes: call latency, occasional lost responses, and outages. */
export class MetaFaults {
  readonly random;
  readonly clock;
  isAway = false;
  slowMs = 0;
  calm = false;

  constructor(random, clock) {
    this.random = random;
    this.clock = clock;
  }

  async #delay({ metaMs }) {
    await sleep({ clock: this.clock }, this.calm ? 1 : this.random.next() * (3 + this.slowMs + metaMs));
  }

  /** Returns one process's view of Meta. */
  of(meta, process) {
    const call = async (run, isWrite) => {
      await process.pass();
      await this.#delay(process);
      await process.pass();
      if ((this.isAway && !this.calm) || !process.hasMeta()) throw metaUnavailable('none');
      const result = await run();
      await this.#delay(process);
      await process.pass();
      if (isWrite && !this.calm && this.random.next() < 0.02) throw metaUnavailable('unknown');
      return result;
    };
    const self = this;
    return {
      get: (key) => call(() => meta.get(key)),
      list: (options) => call(() => meta.list(options)),
      commit: (mutation) => call(() => meta.commit(mutation), true),
      commitEach: (mutations) => call(() => meta.commitEach(mutations), true),
      async *watch(options) {
        for await (const events of meta.watch(options)) {
          await self.#delay(process);
          await process.pass();
          if (!process.hasMeta()) throw metaUnavailable('none');
          // changes made before the watch restarts are picked up by a listing, not as events
          if (!self.calm && self.random.next() < 0.01) throw metaUnavailable('none');
          yield events;
        }
      },
    };
  }
}

function metaUnavailable(outcome) {
  return new StorageError('META_UNAVAILABLE', 'no leader', { outcome });
}
