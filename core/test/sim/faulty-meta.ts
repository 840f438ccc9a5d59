import { StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';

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
    const works = (kind) => process.hasMeta() && !process.failingMetaCalls.includes(kind);
    const call = async (kind, run) => {
      await process.pass();
      await this.#delay(process);
      await process.pass();
      if ((this.isAway && !this.calm) || !works(kind)) throw metaUnavailable('none');
      const result = await run();
      await this.#delay(process);
      await process.pass();
      if (kind === 'commit' && !this.calm && this.random.next() < 0.02) throw metaUnavailable('unknown');
      return result;
    };
    const self = this;
    return {
      get: (key) => call('get', () => meta.get(key)),
      list: (options) => call('list', () => meta.list(options)),
      commit: (mutation) => call('commit', () => meta.commit(mutation)),
      commitEach: (mutations) => call('commit', () => meta.commitEach(mutations)),
      async *watch(options) {
        for await (const events of meta.watch(options)) {
          await self.#delay(process);
          await process.pass();
          if (!works('watch')) throw metaUnavailable('none');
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
