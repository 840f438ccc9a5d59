import assert from 'node:assert/strict';
import { nodeFileSystem, type SegmentWriter, type StorageEngine } from '@robustmq/core';
import { FaultPlan, faultyFileSystem } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { batch, bodyOf, logOf, parseBatches, readAll } from '../batches.ts';
import type { EngineTrial } from '../check.ts';
import { open } from '../checks/segments.ts';
import { assertHolds, settled } from '../expect.ts';
import { withTempDir } from '../faults/scratch.ts';
import { eventually, pause } from '../resources.ts';

const SEGMENT_COUNT = 200;
const ROUNDS = 8;
const APPENDS_PER_BURST = 3;
const [FENCED, FAILED, SEALED, DELETED, READ] = [0, 1, 2, 3, 4];
const DISRUPTED = 5;

/**
 * Appends to 200 segments concurrently and disrupts five of them halfway through. The failing one gets I/O errors on
 * its own file. A shared file cannot fail for one segment alone, so in that case only an ingest fails.
 */
export async function disruptFiveOfMany(trial: EngineTrial): Promise<void> {
  const { workshop } = trial.harness;
  if (workshop === undefined) {
    await run(trial.engine, () => async () => {});
    return trial.note({ crowdFault: COPY_ONLY });
  }
  const plan = new FaultPlan();
  await withTempDir('many', async (dir) => {
    const fs = faultyFileSystem(nodeFileSystem, plan);
    const { instance } = await workshop.open({ dir, meta: new MemoryMeta(), fs });
    try {
      await run(instance.engine, () => {
        const own = new RegExp(idOf(FAILED));
        const always = { code: 'EIO', times: Number.POSITIVE_INFINITY } as const;
        const writes = plan.fail('write', own, always);
        const syncs = plan.fail('sync', own, always);
        return async () => {
          const count = (): number => writes() + syncs();
          const hasOwn = plan.writtenBytes(own) > 0;
          const hits = hasOwn ? await eventually(count, (seen) => seen > 0) : count();
          plan.release();
          assert.ok(hits > 0 || !hasOwn, `${idOf(FAILED)} has its own file, but no fault could be injected into it`);
          trial.note({
            crowdFault: hits > 0 ? 'I/O errors on the file of one segment, and a failed ingest' : COPY_ONLY,
          });
        };
      });
    } finally {
      plan.release();
      await instance.close();
    }
  });
}

const COPY_ONLY = 'a failed ingest only: no file belongs to a single segment';

/** `failOne` makes one segment fail and returns a function that ends the fault. */
async function run(engine: StorageEngine, failOne: () => () => Promise<void>): Promise<void> {
  const writers = await Promise.all(
    Array.from({ length: SEGMENT_COUNT }, (_, i) => open(engine, { id: idOf(i), base: i })),
  );
  const logs = writers.map((writer, i) => new TrackedLog(writer, i));
  let heal = async (): Promise<void> => {};
  const { promise: half, resolve: halfway } = Promise.withResolvers<void>();
  const disruption = half.then(async () => {
    heal = failOne();
    await Promise.all([
      engine.recover(idOf(FENCED), { epoch: 2 }),
      settled(writerAt(writers, FAILED).seal()),
      failIngest(engine),
      writerAt(writers, SEALED).seal(),
      engine.delete(idOf(DELETED)),
      readSlowly(writerAt(writers, READ)),
    ]);
  });
  disruption.catch(() => {});
  for (let round = 0; round < ROUNDS; round++) {
    if (round === ROUNDS >> 1) halfway();
    await Promise.all(logs.map((log, i) => log.burst(i < DISRUPTED && i !== READ)));
  }
  await disruption;
  // the other segments must be unaffected by the five
  for (const log of logs.slice(DISRUPTED - 1)) await log.assertExact(ROUNDS * APPENDS_PER_BURST);
  for (const log of logs.slice(-10)) await log.assertStillWritable(engine);
  // each of the five must keep what it acknowledged
  await logs[FENCED]?.assertHeld(engine);
  await logs[SEALED]?.assertHeld(engine);
  await heal();
  await engine.recover(idOf(FAILED), { epoch: 2 });
  await logs[FAILED]?.assertHeld(engine);
  assert.ok(
    !(await engine.list({ prefix: idOf(DELETED), limit: 1 })).includes(idOf(DELETED)),
    'the deleted segment is still listed',
  );
}

/** One segment and the batches that were acknowledged on it. */
class TrackedLog {
  readonly #writer: SegmentWriter;
  readonly #number: number;
  readonly #bodies: Buffer[] = [];
  #failed = false;

  constructor(writer: SegmentWriter, number: number) {
    this.#writer = writer;
    this.#number = number;
  }

  /** Sends a burst of appends, which must all succeed unless `mayFail` is set. */
  async burst(mayFail: boolean): Promise<void> {
    if (this.#failed) return;
    const base = this.#number + this.#bodies.length;
    const made = Array.from({ length: APPENDS_PER_BURST }, (_, i) =>
      batch({
        base: base + i,
        tag: `${idOf(this.#number)}-${base + i}`,
        // large enough for an engine that buffers before it writes to the segment's file
        valueBytes: this.#number === FAILED ? 400_000 : 50 + ((this.#number * 31 + base + i) % 400),
      }),
    );
    const all = await Promise.all(
      made.map((bytes, i) =>
        settled(this.#writer.append([bytes], { base: base + i }).then(({ next }) => ({ next, bytes }))),
      ),
    );
    for (const [i, result] of all.entries()) {
      if ('value' in result) {
        assert.equal(result.value.next, base + i + 1);
        assert.ok(!this.#failed, `${idOf(this.#number)}: the append at ${base + i} succeeded after one that failed`);
        this.#bodies.push(bodyOf(result.value.bytes));
      } else {
        assert.ok(
          mayFail,
          `an append to ${idOf(this.#number)} failed, although that segment was not disrupted: ${result.error.message}`,
        );
        this.#failed = true;
      }
    }
  }

  async assertExact(count: number): Promise<void> {
    assert.equal(this.#bodies.length, count);
    const end = this.#number + count;
    assert.deepEqual(this.#writer.offsets(), { base: this.#number, committed: end, end, sealed: false });
    assertHolds(await readAll(logOf(this.#writer)), this.#number, this.#bodies);
  }

  async assertStillWritable(engine: StorageEngine): Promise<void> {
    await this.burst(false);
    assert.deepEqual(await this.#writer.seal(), { end: this.#number + this.#bodies.length });
    await this.assertHeld(engine);
  }

  /** For a sealed or recovered segment: the acknowledged batches come first, and unacknowledged appends may follow. */
  async assertHeld(engine: StorageEngine): Promise<void> {
    const reader = await engine.openReader(idOf(this.#number));
    const found = await readAll(logOf(reader));
    assertHolds(found.slice(0, this.#bodies.length), this.#number, this.#bodies);
    await reader.close();
  }
}

/** Runs an ingest whose source fails halfway. */
async function failIngest(engine: StorageEngine): Promise<void> {
  async function* source(): AsyncGenerator<Uint8Array> {
    for (const base of [0, 1]) yield batch({ base, tag: 'copy', valueBytes: 3000 });
    throw new Error('the source of the copy is gone');
  }
  const options = { base: 0, end: 3, epoch: 1, state: new Uint8Array(0), uid: 'u' };
  await assert.rejects(engine.ingest('many-copy', options, source()), 'an ingest succeeded although its source failed');
}

async function readSlowly(writer: SegmentWriter): Promise<void> {
  const { base } = writer.offsets();
  for (let from = base, i = 0; i < 10; i++) {
    const { bytes, next } = await writer.read(from, { maxBytes: 1 });
    for (const one of parseBatches(bytes)) assert.equal(one.base, from);
    from = next;
    await pause(5);
  }
}

function writerAt(writers: readonly SegmentWriter[], i: number): SegmentWriter {
  const writer = writers[i];
  if (writer === undefined) throw new Error(`no segment ${i}`);
  return writer;
}

function idOf(i: number): string {
  return `many-${String(i).padStart(3, '0')}`;
}
