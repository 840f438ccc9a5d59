import assert from 'node:assert/strict';
import { forEachBatch, isStorageError, type SegmentReader, systemClock } from '@robustmq/core';
import { BASE_TIMESTAMP, batch, parseBatches } from '../batches.ts';
import { durable, type EngineTrial } from '../check.ts';
import { open } from '../checks/segments.ts';
import { withTimeout } from '../faults-io/ledger.ts';

/** More than fit in 16 bits or in the arguments of one call. */
const BATCH_COUNT = 200_000;
/** Batches in the first append, if that many fit. */
const FIRST_APPEND_BATCHES = 150_000;
/**
 * Batches in the first append over a link. It is smaller because the proxy runs in this process and is blocked while a
 * large append is validated, so the connection would time out.
 */
const FIRST_APPEND_BATCHES_OVER_LINK = 5000;
const BATCHES_PER_APPEND = 1000;
const BATCHES_PER_CHUNK = 5000;
/** A slow engine is tested with fewer batches, but at least this many. */
const MIN_BATCHES = 70_000;
const TIME_BUDGET_MS = 20_000;
const TIMEOUT_MS = 60_000;
const SAMPLES = 100;

/** Writes many small batches to an ingested segment and to an appended one, and verifies both after a restart. */
export async function manyBatches(trial: EngineTrial): Promise<void> {
  const { capabilities } = trial.definition;
  const made = Array.from({ length: Math.ceil(BATCH_COUNT * Math.min(1, trial.effort)) }, (_, n) =>
    batch({ base: n, tag: `${n}`, valueBytes: 1, timestamps: [timeOf(n)] }),
  );
  const ends = new Map([['copied', await ingest(trial, made)]]);
  if (capabilities.append) ends.set('appended', await append(trial, made));
  trial.note({ largestSegment: { batches: Math.max(...ends.values()) } });
  const verifyAll = async (when: string): Promise<void> => {
    for (const [id, end] of ends) {
      const reader = await withTimeout(`opening a reader ${when}`, trial.engine.openReader(id), TIMEOUT_MS);
      await assertAllBatches(trial, reader, made.slice(0, end), `${id}, ${when}`);
      await reader.close();
    }
  };
  const restarts = durable(capabilities, trial.harness);
  if (restarts) await withTimeout('a restart', trial.harness.reopen({ crash: trial.harness.canCrash }), TIMEOUT_MS);
  if (capabilities.append) {
    const { end } = await withTimeout('recover', trial.engine.recover('appended', { epoch: 2 }), TIMEOUT_MS);
    assert.equal(end, ends.get('appended'), 'the end that a recovery found');
  }
  await verifyAll(restarts ? 'after a restart' : 'sealed');
}

function timeOf(n: number): number {
  return BASE_TIMESTAMP + n;
}

async function ingest({ engine, effort }: EngineTrial, made: readonly Uint8Array[]): Promise<number> {
  const until = systemClock.monotonic() + TIME_BUDGET_MS * effort;
  let given = 0;
  async function* parts(): AsyncGenerator<Uint8Array> {
    while (given < made.length && (given < MIN_BATCHES || systemClock.monotonic() < until)) {
      const part = made.slice(given, given + BATCHES_PER_CHUNK);
      given += part.length;
      yield Buffer.concat(part);
    }
  }
  const options = { base: 0, epoch: 1, state: new Uint8Array(0), uid: 'many' };
  const copying = engine.ingest('copied', { ...options, end: made.length }, parts());
  await withTimeout('an ingest', copying, TIMEOUT_MS + TIME_BUDGET_MS * effort);
  return given;
}

async function append(
  { engine, harness, definition, effort }: EngineTrial,
  made: readonly Uint8Array[],
): Promise<number> {
  const until = systemClock.monotonic() + TIME_BUDGET_MS * effort;
  const writer = await open(engine, { id: 'appended' });
  const maxBytes = definition.capabilities.maxBatchBytes;
  const first = harness.link === undefined ? FIRST_APPEND_BATCHES : FIRST_APPEND_BATCHES_OVER_LINK;
  let base = 0;
  while (base < made.length && (base < MIN_BATCHES || systemClock.monotonic() < until)) {
    const part = batchesThatFit(made.slice(base, base + (base === 0 ? first : BATCHES_PER_APPEND)), maxBytes);
    const bytes = part.reduce((sum, { length }) => sum + length, 0);
    await withTimeout('credit', writer.ready(bytes) ?? Promise.resolve());
    try {
      await withTimeout('an append', writer.append(part, { base }), TIMEOUT_MS);
    } catch (error) {
      // the segment may be full
      if (base > 0 && isStorageError(error, 'SEGMENT_MUST_ROLL')) break;
      throw error;
    }
    base += part.length;
  }
  return base;
}

function batchesThatFit(batches: readonly Uint8Array[], maxBytes: number): readonly Uint8Array[] {
  let bytes = 0;
  const end = batches.findIndex(({ length }) => {
    bytes += length;
    return bytes > maxBytes;
  });
  return end < 0 ? batches : batches.slice(0, end);
}

/** Reads all batches in order, then looks up a sample by offset and by timestamp. */
async function assertAllBatches(
  { random }: EngineTrial,
  reader: SegmentReader,
  made: readonly Uint8Array[],
  where: string,
): Promise<void> {
  let next = 0;
  while (next < made.length) {
    const read = await reader.read(next, { maxBytes: 1024 * 1024 });
    forEachBatch(read.bytes, (header, from) => {
      const wanted = made[next];
      const found = read.bytes.subarray(from + 16, from + header.bytes);
      assert.equal(header.baseOffset, next, `offset of batch ${next} of ${made.length} (${where})`);
      assert.ok(
        wanted !== undefined && Buffer.compare(found, wanted.subarray(16)) === 0,
        `batch ${next} of ${made.length} has the wrong content (${where})`,
      );
      next++;
    });
    assert.ok(
      read.bytes.length > 0,
      `a read at offset ${next} returned nothing, but ${made.length} batches were written (${where})`,
    );
  }
  const some = Array.from({ length: SAMPLES }, () => Math.floor(random.next() * made.length));
  for (const n of [...some, made.length - 1]) {
    const { bytes } = await reader.read(n, { maxBytes: 1 });
    assert.equal(parseBatches(bytes)[0]?.base, n, `a read from offset ${n} of ${made.length} (${where})`);
    assert.equal(
      await reader.offsetForTimestamp(timeOf(n)),
      n,
      `timestamp lookup, batch ${n} of ${made.length} (${where})`,
    );
  }
}
