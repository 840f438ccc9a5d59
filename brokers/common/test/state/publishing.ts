import { counters } from './counters.ts';

/**
 * Counters that publish a message with every change. `{ id, to }` increments `id` and `all`, and publishes to each
 * shard in `to`.
 */
export const publishing = {
  ...counters,
  handle: (state, command, nowMs) => {
    const { id, to, pad = 0 } = command;
    if (to === undefined) return counters.handle(state, command, nowMs);
    const record = { timestamp: nowMs, key: Buffer.from(id), value: Buffer.from(id.padEnd(pad)) };
    const publish = {
      messages: to.map((shard) => ({ shard, record })),
      published: () => {
        const one = counters.handle(state, { id, add: 1 });
        return { ...one, records: [...one.records, ...counters.handle(state, { id: 'all', add: 1 }).records] };
      },
      refused: ({ code }) => ({ records: [], out: [{ id, refused: code }] }),
    };
    return { records: [], out: [], publish };
  },
};
