/** The state machine used to test the coordinator: named counters. */
export const counters = {
  create: () => ({ values: new Map(), waiting: [] }),
  apply: ({ values }, { key, value }) => {
    if (value === null) values.delete(key);
    else values.set(key, Buffer.from(value).toString());
  },
  /** `add: 0` only reads. `pad` pads the record to that length. `wait` is answered by the next `remove`. */
  handle: (state, { id, add = 0, pad = 0, remove = false, wait = false, all = false }) => {
    if (wait) {
      state.waiting.push({ id, waited: true });
      return { records: [], out: [] };
    }
    if (all) return { records: [], out: [{ all: dump(state) }] };
    if (remove) return { records: [{ key: id, value: null }], out: [{ id, now: 0 }, ...state.waiting.splice(0)] };
    const now = Number(state.values.get(id) ?? 0) + add;
    const records = add === 0 ? [] : [{ key: id, value: Buffer.from(String(now).padStart(pad, '0')) }];
    return { records, out: [{ id, now }] };
  },
  due: () => Number.POSITIVE_INFINITY,
  tick: () => ({ records: [], out: [] }),
  owed: ({ waiting }) => waiting,
};

/** Returns the stored values, sorted by key. */
export function dump({ values }) {
  return Object.fromEntries([...values].toSorted(([a], [b]) => (a < b ? -1 : 1)));
}
