import { silentLogger, sleep } from '@robustmq/core';
import { StoreLeases } from '@robustmq/core/internal';
import { MemoryMeta, SeededRandom, VirtualClock } from '@robustmq/core/testing';

const hang = () => new Promise(() => {});

/** A store without conditional writes, and processes that use it with their own or a shared Meta. */
export function openWorld(seed = 1, latencyMs = 0) {
  const [clock, random] = [new VirtualClock(), new SeededRandom(seed)];
  const store = { values: new Map(), gets: 0, puts: 0, before: (_kind, _name) => undefined };

  async function start(meta, { node = 1, place = random.uuid(), takeOverBefore } = {}) {
    let isKilled = false;
    const request = async (kind, name) => {
      if (latencyMs > 0) await sleep({ clock }, random.next() * latencyMs);
      if (isKilled) await hang();
      store[`${kind}s`]++;
      return (await store.before(kind, name)) !== 'dropped';
    };
    const own = {
      get: (key) => meta.get(key),
      list: (options) => meta.list(options),
      watch: (options) => meta.watch(options),
      commit: (mutation) => (isKilled ? hang() : meta.commit(mutation)),
    };
    const leases = new StoreLeases({
      meta: own,
      node,
      place,
      host: 'one',
      takeOverBefore,
      clock,
      random,
      logger: silentLogger,
    });
    const lease = await leases.open({
      id: 'store',
      where: 'store',
      get: (name) => request('get', name).then(() => store.values.get(name)),
      put: async (name, value) => (await request('put', name)) && store.values.set(name, value),
    });
    return {
      node,
      place,
      leases,
      change: (withinMs) => outcome(lease.confirm(), withinMs),
      stop: () => outcome(leases.close()),
      kill: () => (isKilled = true),
    };
  }

  /** `done`, `waiting` or the error's code. */
  async function outcome(promise, withinMs = 60_000) {
    let result = 'waiting';
    promise.then(
      () => (result = 'done'),
      (error) => (result = error.code),
    );
    await clock.advance(0);
    for (let ms = 0; result === 'waiting' && ms < withinMs; ms += 500) await clock.advance(500);
    return result;
  }

  return { clock, random, store, start, outcome, meta: new MemoryMeta() };
}

export async function copyOf(meta) {
  const copy = new MemoryMeta();
  await copy.commit({ id: 'copy', puts: (await meta.list({ prefix: '' })).entries });
  return copy;
}
