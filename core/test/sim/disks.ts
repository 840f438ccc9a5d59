import { StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import memoryEngine from '@robustmq/engine-memory';

/** Simulates storage that outlives the processes that use it: a machine's local disk, or a shared bucket. */
export function persistentEngine(name, placement, { engine, clock, random, process, weather = { calm: false } }) {
  const randomDelay = () => sleep({ clock }, random.next() * (random.next() < 0.01 && !weather.calm ? 3000 : 3));
  const call = async (run) => {
    await process.pass();
    await randomDelay();
    await process.pass();
    const result = await run();
    await randomDelay();
    await process.pass();
    return result;
  };
  const reader = (inner) => ({
    offsets: () => inner.offsets(),
    state: () => call(() => inner.state()),
    read: (from, options) => call(() => inner.read(from, options)),
    offsetForTimestamp: (timestamp) => call(() => inner.offsetForTimestamp(timestamp)),
    close: () => inner.close(),
  });
  const writer = (inner) => {
    // in-flight appends arrive in order
    let last = Promise.resolve();
    return {
      ...reader(inner),
      ready: (bytes) => inner.ready(bytes),
      flush: () => last,
      seal: () => call(() => inner.seal()),
      append: (batches, options) => {
        const before = last;
        const done = call(async () => {
          await before.catch(() => {});
          return inner.append(batches, options);
        });
        last = done.then(
          () => {},
          () => {},
        );
        return done;
      },
    };
  };
  return {
    ...memoryEngine,
    name,
    capabilities: {
      ...memoryEngine.capabilities,
      placement,
      durability: placement === 'node' ? 'fsync' : 'object-store',
    },
    open: async () => ({
      incarnation: engine.incarnation,
      create: async (id, options) => writer(await call(() => engine.create(id, options))),
      recover: (id, options) =>
        call(() =>
          engine.recover(id, options).catch((error) => {
            // this engine never loses data, so a segment that it does not have never existed
            throw error.code === 'SEGMENT_LOST' ? new StorageError('SEGMENT_UNKNOWN', error.message) : error;
          }),
        ),
      ingest: (id, options, batches) => call(() => engine.ingest(id, options, batches)),
      openReader: async (id) => reader(await call(() => engine.openReader(id))),
      delete: (id) => call(() => engine.delete(id)),
      list: (options) => call(() => engine.list(options)),
      close: async () => {},
    }),
  };
}
