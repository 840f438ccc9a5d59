import { StorageError, silentLogger } from '@robustmq/core';
import { StoreLeases } from '@robustmq/core/internal/engine';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';

const hang = () => new Promise(() => {});

/** What each kind of store refuses. `versions` counts a key's puts and deletions. */
export const STORE_KINDS = {
  ordinary: () => false,
  'limited to three versions': (kind, _exists, versions) => kind === 'put' && versions >= 3,
  'write-once': (kind, exists) => kind !== 'get' && exists,
  'without deletions': (kind) => kind === 'delete',
};

/** A store without conditional writes, and processes that use it with their own or a shared Meta. */
export function openWorld(seed = 1, latencyMs = 0, refuses = STORE_KINDS.ordinary) {
  const [clock, random] = [new VirtualClock(), new SeededRandom(seed)];
  const store = { values: new Map(), gets: 0, puts: 0, deletes: 0, before: (_kind, _name) => undefined };
  const versions = new Map();

  async function start(meta, { node = 1, place = random.uuid(), takeOverBefore } = {}) {
    let isKilled = false;
    const request = async (kind, name, apply) => {
      if (latencyMs > 0) await sleep({ clock }, random.next() * latencyMs);
      if (isKilled) await hang();
      store[`${kind}s`]++;
      if ((await store.before(kind, name)) === 'dropped') return;
      if (refuses(kind, store.values.has(name), versions.get(name) ?? 0))
        throw new StorageError('STORE_DENIED', 'the store answers 403');
      if (kind !== 'get') versions.set(name, (versions.get(name) ?? 0) + 1);
      return apply();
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
    const leased = {
      id: 'store',
      where: 'store',
      get: (name) => request('get', name, () => store.values.get(name)),
      put: (name, value) => request('put', name, () => store.values.set(name, value)),
      delete: (name) => request('delete', name, () => store.values.delete(name)),
    };
    const lease = await leases.open(leased);
    return {
      store: leased,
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

  return { clock, random, store, versions, start, outcome, meta: new MemoryMeta() };
}

export async function copyOf(meta) {
  const copy = new MemoryMeta();
  await copy.commit({ id: 'copy', puts: (await meta.list({ prefix: '' })).entries });
  return copy;
}
