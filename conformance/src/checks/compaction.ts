import assert from 'node:assert/strict';
import type { StorageEngine } from '@robustmq/core';
import { BATCH_HEADER_BYTES, writeCrc } from '@robustmq/core/internal/batch';
import { batch, parseBatches } from '../batches.ts';
import { type Check, durable } from '../check.ts';
import { chunks } from './segments.ts';

const BASE = 10;
const END = 40;
/** Number of offsets that each batch covers. */
const SPAN = 6;
const LAST_OFFSET_DELTA_AT = 23;
/**
 * Position of the first record's offset delta. It follows the record's length, attributes and timestamp, which take one
 * byte each in a small record.
 */
const OFFSET_DELTA_AT = BATCH_HEADER_BYTES + 3;

export const compactionChecks: readonly Check[] = [
  {
    id: 'SHARD-306',
    level: 'MUST',
    area: 'ingest',
    subject: 'engine',
    promise:
      'find every offset of a compacted copy with gaps inside and between its batches, before and after a restart',
    why: 'A compacted batch has fewer records than offsets. An index that counts records skips the remaining ones, and an index rebuilt from the batches loses the start and end of the segment.',
    async run(trial) {
      const copies = Object.entries({ thinned: [12, 18, 30].map(lastRecordOfBatch), emptied: [] });
      const options = { base: BASE, end: END, epoch: 1, state: new Uint8Array(0), uid: 'u' };
      for (const [id, made] of copies) {
        await trial.engine.ingest(id, options, chunks(...made));
        await assertFindsAll(trial.engine, id, made);
      }
      if (!durable(trial.definition.capabilities, trial.harness)) return;
      await trial.harness.reopen({ crash: trial.harness.canCrash });
      for (const [id, made] of copies) await assertFindsAll(trial.engine, id, made);
    },
  },
];

/** What compaction leaves of a batch whose records all had the same key. */
function lastRecordOfBatch(base: number): Uint8Array {
  const bytes = Buffer.from(batch({ base, tag: `kept-${base}` }));
  bytes.writeInt32BE(SPAN - 1, LAST_OFFSET_DELTA_AT);
  bytes[OFFSET_DELTA_AT] = (SPAN - 1) << 1; // a zigzag varint
  writeCrc(bytes);
  return bytes;
}

async function assertFindsAll(engine: StorageEngine, id: string, made: readonly Uint8Array[]): Promise<void> {
  const batches = made.flatMap(parseBatches);
  const reader = await engine.openReader(id);
  assert.deepEqual(reader.offsets(), { base: BASE, committed: END, end: END, sealed: true });
  for (let from = BASE; from < END; from++) {
    const [found] = parseBatches((await reader.read(from, { maxBytes: 1000 })).bytes);
    const wanted = batches.find(({ next }) => next > from);
    assert.equal(found?.base, wanted?.base, `base offset of the first batch read from ${id} at ${from}`);
    assert.deepEqual(found, wanted);
  }
  await reader.close();
}
