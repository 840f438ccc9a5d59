/** Nodes with store leases on the virtual clock, and ways to harm their store `lake`. */
import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { Installation } from '../copies/installation.ts';

const ROUNDS_PER_SKIP = 10;

export async function lakeWorld(kind = 'objects', size = 1) {
  const cluster = Object.assign(new Installation(new SeededRandom(1), { lake: kind }), { size });
  await cluster.format();
  await (size > 1 ? cluster.found(size) : cluster.boot());
  return worldOf(cluster);
}

function worldOf(cluster) {
  const { clock, random } = cluster;
  const { bucket } = cluster.stores.get('lake');
  const run = (promise) => clock.run(promise);
  const storage = () => cluster.running[0].storage;
  const shard = (name, index = 0) => cluster.shard(name, index).shard;
  const holding = (text) => [...bucket.objects].filter(([, { bytes }]) => Buffer.from(bytes).includes(text));
  let producers = 0;
  return {
    cluster,
    bucket,
    run,
    storage,
    shard,
    holding,
    create: (name, overrides) => run(storage().createTopic(name, { overrides })),
    /** Each value has its own idempotent producer. @returns the records as `read` must return them */
    write(name, values, index = 0) {
      const send = async (value) => {
        const producer = { id: producers++, epoch: 0, sequence: 0 };
        const sent = encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(value) }], { producer });
        return `${(await shard(name, index).append([sent])).base}:${value}`;
      };
      return run(Promise.all(values.map(send)));
    },
    read: (name) => run(readAll(shard(name))),
    recover: (name) => run(storage().acceptLosses(name)),
    restore: async (options = {}) => worldOf(await cluster.restored(random, options)),
    async skip(ms) {
      for (let round = 0; round < ROUNDS_PER_SKIP; round++)
        await clock.skipTo(clock.monotonic() + ms / ROUNDS_PER_SKIP);
    },
    async restart() {
      cluster.kill();
      await cluster.boot();
    },
    /** @returns a function that puts the object back */
    lose(text) {
      const [[key, object]] = holding(text);
      bucket.objects.delete(key);
      return () => bucket.objects.set(key, object);
    },
    flip(text) {
      const [[key, object]] = holding(text);
      const bytes = Buffer.from(object.bytes);
      bytes[bytes.indexOf(text)] ^= 1;
      bucket.objects.set(key, { ...object, bytes });
    },
  };
}
