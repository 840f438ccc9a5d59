import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { OpenEngineInstance } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { batch, bodyOf } from '../batches.ts';
import { type Check, durable, type EngineTrial, workshopOf } from '../check.ts';
import { settled } from '../expect.ts';
import { withScratch } from '../faults/scratch.ts';
import { withTimeout } from '../faults-io/ledger.ts';
import { largeSegment } from '../scale/large-segment.ts';
import { manyBatches } from '../scale/many-batches.ts';
import { summarizeSegments, writeOneOfEach } from './one-of-each.ts';
import { assertReads, storeSegment } from './segments.ts';

export const scaleChecks: readonly Check[] = [
  {
    id: 'SHARD-298',
    level: 'MUST',
    area: 'scale',
    subject: 'engine',
    promise: 'hold segments of 200,000 batches, and find each of them, also after a restart',
    why: 'Small messages fill a segment with more batches than fit in 16 bits or in the arguments of one call. The template engine once stopped its node permanently at about 120,000 batches (11.7 MB): every start read them back and failed.',
    timeoutMs: 180_000,
    isLong: true,
    run: manyBatches,
  },
  {
    id: 'SHARD-299',
    level: 'MUST',
    area: 'scale',
    subject: 'engine',
    promise:
      'hold a segment of more than 4 GiB at offsets above 2^33, and the data written after it, also after a restart',
    why: 'A 32-bit position works for years, until one file exceeds it. Data beyond that point is then read from the wrong place or overwrites earlier data.',
    timeoutMs: 600_000,
    isLong: true,
    run: largeSegment,
  },
  {
    id: 'SHARD-300',
    level: 'MUST',
    area: 'multiplexing',
    subject: 'engine',
    promise: 'distinguish segments however similar their ids are, and list each by its full id',
    why: 'Ids are long and end in a number. Truncating them to fit a column, key or file name merges two segments. Deleting by prefix removes too much. A sweeper that works from truncated ids never deletes anything.',
    run: checkSimilarIds,
  },
  {
    id: 'SHARD-301',
    level: 'MUST',
    area: 'multiplexing',
    subject: 'engine',
    promise: 'share no state with another instance in the same process',
    why: "A node may run several instances of one engine, each with its own disk or bucket. Module-level variables are shared by all of them, so one can serve another's data.",
    run: (trial) => withScratch((dir) => checkInstanceIsolation(trial, dir)),
  },
];

const ID_LENGTHS = [1, 2, 64, 127, 128];
const SHARED_PREFIX_IDS = ['b', 'b-', 'b.', 'b_', 'b.b', 'b-b', 'b_b'];
/** Several spellings of one number, a path-like id, and property names that every object inherits. */
const CONFUSABLE_IDS = ['7', '07', '7.0', '7e0', '0x7', 'b..b', 'constructor', '__proto__'];
const DISTINCT_ID = 'unlike-all-others';

async function checkSimilarIds(trial: EngineTrial): Promise<void> {
  const pairs = ID_LENGTHS.flatMap((length) => ['x', 'y'].map((last) => 'a'.repeat(length - 1) + last));
  const ids = [...pairs, ...SHARED_PREFIX_IDS, ...CONFUSABLE_IDS, DISTINCT_ID];
  const bodies = new Map<string, Buffer>();
  for (const id of ids) {
    const bytes = batch({ tag: id, valueBytes: 150 });
    bodies.set(id, bodyOf(bytes));
    await (await storeSegment(trial, [bytes], { id })).seal?.();
  }
  const verifyAll = async (): Promise<void> => {
    for (const [id, body] of bodies) {
      await assertReads(trial.engine, id, [body]);
    }
  };
  await verifyAll();
  // the contract's order, regardless of database collation or locale
  assert.deepEqual(await trial.engine.list({ prefix: '', limit: 2 * ids.length }), [...ids].sort(), 'listed ids');
  for (const [i, id] of ids.entries())
    if (i % 2 === 0 && id !== DISTINCT_ID) {
      await trial.engine.delete(id);
      bodies.delete(id);
    }
  await verifyAll();
  if (!durable(trial.definition.capabilities, trial.harness)) return;
  await trial.harness.reopen({ crash: trial.harness.canCrash });
  // other checks report segments that are lost in any restart
  if ('value' in (await settled(trial.engine.openReader(DISTINCT_ID)))) await verifyAll();
}

async function checkInstanceIsolation(trial: EngineTrial, dir: string): Promise<void> {
  const workshop = workshopOf(trial.harness);
  const opened: OpenEngineInstance[] = [];
  const start = async (name: string): Promise<OpenEngineInstance> => {
    const own = join(dir, name);
    await mkdir(own);
    const { instance } = await withTimeout('open', workshop.open({ dir: own, meta: new MemoryMeta() }));
    opened.push(instance);
    return instance;
  };
  try {
    const [one, two] = [await start('one'), await start('two')];
    await writeOneOfEach(trial, one.engine, 'one');
    const ofOne = await summarizeSegments(one.engine);
    await writeOneOfEach(trial, two.engine, 'two');
    assert.deepEqual(
      await summarizeSegments(one.engine),
      ofOne,
      'after another instance wrote segments with the same ids',
    );
    const ofTwo = await summarizeSegments(two.engine);
    const asInOne = Object.entries(ofOne).map(([id, answer]) => [id, answer.replaceAll('one-', 'two-')]);
    assert.deepEqual(ofTwo, Object.fromEntries(asInOne), "the second instance's segments with the same ids");
    for (const id of ['copied', 'sealed', 'open']) await withTimeout('delete', one.engine.delete(id));
    await withTimeout('close', one.close());
    assert.deepEqual(
      await summarizeSegments(two.engine),
      ofTwo,
      'after another instance deleted its segments and was closed',
    );
  } finally {
    for (const instance of opened) await withTimeout('close', instance.close());
  }
}
