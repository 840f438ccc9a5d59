import { StorageError } from '@robustmq/core';

/** Wraps Meta so that its watch on one prefix can be stalled and then failed. */
export function heldWatch(meta, prefix) {
  let held: Promise<void> | undefined;
  let release = () => {};
  const watch = async function* (options) {
    for await (const events of meta.watch(options)) {
      if (options.prefix === prefix && held !== undefined) {
        await held;
        throw new StorageError('META_COMPACTED', 'too far behind');
      }
      yield events;
    }
  };
  return {
    meta: new Proxy(meta, {
      get: (_, key) => (key === 'watch' ? watch : typeof meta[key] === 'function' ? meta[key].bind(meta) : meta[key]),
    }),
    hold: () => {
      held = new Promise((resolve) => {
        release = resolve;
      });
    },
    fail: () => {
      held = undefined;
      release();
    },
  };
}
