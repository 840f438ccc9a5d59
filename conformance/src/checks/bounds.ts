import assert from 'node:assert/strict';
import { batchOfBytes } from '../batches.ts';
import { appendsDurably, type Check } from '../check.ts';
import { settled } from '../expect.ts';
import { withTimeout } from '../faults-io/ledger.ts';
import { open } from './segments.ts';

const BATCH_BYTES = 1024 * 1024;
/** Far more than is needed to saturate any disk. */
const MAX_BYTES = 128 * BATCH_BYTES;
const MAX_BATCHES = 8;

export const boundChecks: readonly Check[] = [
  {
    id: 'SHARD-280',
    level: 'MUST',
    area: 'limits',
    subject: 'engine',
    promise: 'apply backpressure through `ready` when too many bytes are in flight',
    why: 'If a disk stalls for a minute and the queue is unbounded, the node runs out of memory before any producer is told to wait.',
    claimed: appendsDurably,
    async run({ engine, definition }) {
      const writer = await open(engine);
      const maxBytes = Math.max(MAX_BYTES, MAX_BATCHES * definition.capabilities.maxBatchBytes);
      const calls: Promise<unknown>[] = [];
      let dispatched = 0;
      // Nothing can settle within one tick, so this loop behaves as if the disk had stalled.
      while (dispatched * BATCH_BYTES < maxBytes && writer.ready(BATCH_BYTES) === undefined) {
        calls.push(settled(writer.append([batchOfBytes(BATCH_BYTES, dispatched)], { base: dispatched })));
        dispatched++;
      }
      const { committed } = writer.offsets();
      const inFlightBytes = (dispatched - committed) * BATCH_BYTES;
      await withTimeout('an append', Promise.all(calls));
      assert.ok(
        inFlightBytes < maxBytes,
        `${inFlightBytes} bytes are in flight and ready() still applies no backpressure`,
      );
    },
  },
];
