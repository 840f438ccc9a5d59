import assert from 'node:assert/strict';
import { headerDigest, type IngestResult, type SegmentWriter, type StorageEngine } from '@robustmq/core';
import { batch, bodyOf, logOf, readAll } from '../batches.ts';
import { chunks, open } from '../checks/segments.ts';
import { assertHolds } from '../expect.ts';
import {
  assertKept,
  attemptOf,
  type CallOutcome,
  isIoFailure,
  isSegmentMissing,
  outcomeOf,
  type SegmentLedger,
  withTimeout,
} from './ledger.ts';

/**
 * Exercises every engine operation on a few segments concurrently and records the outcome of each call. Once the faults
 * are gone and the engine is reopened, it verifies the engine's contents against that record.
 */
export class Workload {
  readonly #prefix: string;
  readonly #appends: boolean;
  readonly #busy: SegmentLedger;
  readonly #open: SegmentLedger;
  readonly #dropped: SegmentLedger;
  /** The segment that is written after the main run, possibly while a read is failing. */
  readonly #late: SegmentLedger;
  #ingestOutcome: CallOutcome = 'unknown';
  #verified = 0;

  constructor(prefix: string, appends: boolean) {
    this.#prefix = prefix;
    this.#appends = appends;
    this.#busy = newLedger(`${prefix}busy`, 0);
    this.#open = newLedger(`${prefix}open`, 100);
    this.#dropped = newLedger(`${prefix}dropped`, 7);
    this.#late = newLedger(`${prefix}late`, 500);
  }

  /** Returns a workload with its own copy of the record so far. */
  copy(): Workload {
    const copy = new Workload(this.#prefix, this.#appends);
    for (const [from, to] of [
      [this.#busy, copy.#busy],
      [this.#open, copy.#open],
      [this.#dropped, copy.#dropped],
    ] as const) {
      Object.assign(to, from);
      to.attempts = from.attempts.map((attempt) => ({ ...attempt }));
    }
    copy.#ingestOutcome = this.#ingestOutcome;
    return copy;
  }

  async run(engine: StorageEngine): Promise<void> {
    const taken = this.#ingest(engine);
    if (this.#appends)
      await Promise.all([
        taken,
        this.#writeAndSeal(engine),
        this.#writeAndLeaveOpen(engine),
        this.#writeAndDelete(engine),
      ]);
    else await taken;
  }

  /** True after a run in which every call succeeded. */
  get isDone(): boolean {
    if (this.#ingestOutcome !== 'done' || !this.#appends) return this.#ingestOutcome === 'done';
    const logs = [this.#busy, this.#open, this.#dropped];
    const done = logs.every(({ created, attempts }) => [created, ...attempts.map(({ came }) => came)].every(isDone));
    return done && this.#dropped.deleted === 'done';
  }

  /**
   * Continues on the same instance without faults. New writes must be readable immediately and must not return earlier
   * data.
   */
  async continueWithoutFaults(engine: StorageEngine): Promise<void> {
    if (this.#appends) await this.#writeAndRead(engine);
    if (this.#ingestOutcome === 'done')
      await ignoreIoErrors('read what was ingested', assertIngested(engine, `${this.#prefix}taken`));
  }

  /**
   * Reads everything back from a reopened `engine` while some of its reads fail. Each call must return the correct
   * result or fail with an I/O error.
   */
  async readBack(engine: StorageEngine): Promise<void> {
    const listed = await outcomeOf('list', engine.list({ prefix: this.#prefix, limit: 100 }));
    if (listed.came === 'done') this.#assertListed(listed.value);
    if (this.#appends) {
      await readBackLog(engine, this.#busy);
      await readBackLog(engine, this.#open);
      await this.#writeAndRead(engine);
    }
    await ignoreIoErrors('read what was ingested', assertIngested(engine, `${this.#prefix}taken`));
    // if the engine mistook a failed read for a missing segment, it would treat this retry as a new ingest
    await outcomeOf('ingest', this.#sendIngest(engine));
  }

  /** Verifies a reopened `engine` without faults. Repeating it must give the same result. */
  async verify(engine: StorageEngine): Promise<void> {
    const listed = await withTimeout('list', engine.list({ prefix: this.#prefix, limit: 100 }));
    if (this.#appends) {
      await this.#verifyLog(engine, this.#busy, listed);
      await this.#verifyLog(engine, this.#open, listed);
      await this.#verifyDropped(engine, listed);
      if (this.#late.asked === true) await this.#verifyLog(engine, this.#late, listed);
      await this.#verifyUsable(engine);
    }
    await this.#verifyIngested(engine, listed);
    this.#verified++;
  }

  async #writeAndSeal(engine: StorageEngine): Promise<void> {
    const writer = await create(engine, this.#busy);
    if (writer === undefined) return;
    await appendBurst(writer, this.#busy, [1, 2, 1]);
    await outcomeOf('flush', writer.flush());
    await appendBurst(writer, this.#busy, [1, 3]);
    const sealed = await outcomeOf('seal', writer.seal());
    if (sealed.came === 'done') this.#busy.end = sealed.value.end;
    else await recoverAfterFailure(engine, this.#busy);
  }

  async #writeAndLeaveOpen(engine: StorageEngine): Promise<void> {
    const writer = await create(engine, this.#open);
    if (writer === undefined) return;
    await appendBurst(writer, this.#open, [2, 1]);
    await appendBurst(writer, this.#open, [1]);
    await appendBurst(writer, this.#open, [1]);
  }

  async #writeAndDelete(engine: StorageEngine): Promise<void> {
    const writer = await create(engine, this.#dropped);
    if (writer === undefined) return;
    await appendBurst(writer, this.#dropped, [1]);
    this.#dropped.deleted = (await outcomeOf('delete', engine.delete(this.#dropped.id))).came;
  }

  /** Writes a segment and reads it back immediately, while a read may fail. */
  async #writeAndRead(engine: StorageEngine): Promise<void> {
    this.#late.asked = true;
    const writer = await create(engine, this.#late);
    if (writer === undefined) return;
    await appendBurst(writer, this.#late, [1, 2]);
    if (this.#late.attempts.some(({ came }) => came !== 'done')) return;
    const read = await outcomeOf('read', readAll(logOf(writer)));
    if (read.came !== 'done') return;
    assertHolds(
      read.value,
      this.#late.base,
      this.#late.attempts.flatMap(({ bodies }) => bodies),
    );
  }

  #assertListed(listed: readonly string[]): void {
    const of = (...names: string[]): string[] => names.map((name) => `${this.#prefix}${name}`);
    assert.deepEqual(listed, this.#appends ? of('busy', 'open', 'taken') : of('taken'), 'listed ids');
  }

  async #ingest(engine: StorageEngine): Promise<void> {
    this.#ingestOutcome = (await outcomeOf('ingest', this.#sendIngest(engine))).came;
  }

  async #sendIngest(engine: StorageEngine): Promise<IngestResult> {
    const made = ingestedBatches();
    const options = { base: 50, end: 60, epoch: 1, state: STATE, uid: 'u-1' };
    return await engine.ingest(
      `${this.#prefix}taken`,
      options,
      chunks(Buffer.concat(made.slice(0, 2)), ...made.slice(2)),
    );
  }

  async #verifyLog(engine: StorageEngine, log: SegmentLedger, listed: readonly string[]): Promise<void> {
    const { id, created } = log;
    if (created === 'done')
      assert.ok(listed.includes(id), `${id} is not listed, although its creation was acknowledged`);
    if (created === 'none')
      assert.ok(!listed.includes(id), `${id} is listed, although its creation failed with outcome none`);
    try {
      if (log.end === undefined) log.end = (await withTimeout('recover', engine.recover(id, { epoch: 9 }))).end;
      log.created = 'done';
      const reader = await withTimeout('open a reader', engine.openReader(id));
      await assertKept(log, reader);
      await reader.close();
    } catch (error) {
      if (created === 'done' || !isSegmentMissing(error)) throw error;
    }
  }

  async #verifyDropped(engine: StorageEngine, listed: readonly string[]): Promise<void> {
    const { id, deleted } = this.#dropped;
    if (deleted === 'done') assert.ok(!listed.includes(id), `${id} is listed, although its deletion was acknowledged`);
    await withTimeout('delete', engine.delete(id));
    const after = await withTimeout('list', engine.list({ prefix: this.#prefix, limit: 100 }));
    assert.ok(!after.includes(id), `${id} is still listed after another delete`);
    this.#dropped.deleted = 'done';
  }

  async #verifyIngested(engine: StorageEngine, listed: readonly string[]): Promise<void> {
    const id = `${this.#prefix}taken`;
    if (this.#ingestOutcome === 'done')
      assert.ok(listed.includes(id), `${id} is not listed, although its ingest was acknowledged`);
    if (this.#ingestOutcome === 'none')
      assert.ok(!listed.includes(id), `${id} is listed, although its ingest failed with outcome none`);
    if (listed.includes(id)) await assertIngested(engine, id);
    // retry the same ingest; the result must be the same whether or not it was applied before
    const result = await withTimeout('ingest', this.#sendIngest(engine));
    const made = ingestedBatches();
    assert.deepEqual(result, {
      bytes: made.reduce((sum, { length }) => sum + length, 0),
      crc: made.reduce((crc, bytes) => headerDigest(crc, bytes), 0),
    });
    await assertIngested(engine, id);
    this.#ingestOutcome = 'done';
  }

  async #verifyUsable(engine: StorageEngine): Promise<void> {
    const again = newLedger(`${this.#prefix}again${this.#verified || ''}`, 1000);
    const writer = await create(engine, again);
    assert.ok(writer !== undefined, 'a segment could not be created after the fault was removed');
    await appendBurst(writer, again, [1, 2]);
    again.end = (await withTimeout('seal', writer.seal())).end;
    const reader = await withTimeout('open a reader', engine.openReader(again.id));
    assert.ok(
      again.attempts.every(({ came }) => came === 'done'),
      'an append failed after the fault was removed',
    );
    await assertKept(again, reader);
    await reader.close();
  }
}

const STATE = new Uint8Array([5, 0, 255]);
const ingestedBatches = (): Uint8Array[] =>
  [50, 52, 54, 56, 58].map((base) => batch({ base, records: 2, tag: `in${base}`, valueBytes: 300 }));

function isDone(came: SegmentLedger['attempts'][number]['came']): boolean {
  return came === 'done';
}

function newLedger(id: string, base: number): SegmentLedger {
  return { id, base, state: STATE, created: 'unknown', attempts: [] };
}

async function create(engine: StorageEngine, log: SegmentLedger): Promise<SegmentWriter | undefined> {
  const created = await outcomeOf('create', open(engine, { id: log.id, base: log.base, state: STATE }));
  log.created = created.came;
  return created.came === 'done' ? created.value : undefined;
}

/**
 * Dispatches one append per entry of `counts`, with that many batches, without waiting in between. A failed writer must
 * accept no more.
 */
async function appendBurst(writer: SegmentWriter, log: SegmentLedger, counts: readonly number[]): Promise<void> {
  let base = endOf(log);
  const settled: Promise<void>[] = [];
  for (const count of counts) {
    const made = Array.from({ length: count }, (_, i) =>
      batch({ base: base + 2 * i, records: 2, tag: `${log.id}-${base + i}-${log.attempts.length}`, valueBytes: 90 }),
    );
    const attempt = attemptOf(base, base + 2 * count, made);
    log.attempts.push(attempt);
    // after a rejected append, the next one's offset no longer matches
    const call = outcomeOf('append', writer.append(made, { base }), ['OFFSET_MISMATCH']);
    settled.push(
      call.then(({ came }) => {
        attempt.came = came;
      }),
    );
    base = attempt.next;
  }
  await Promise.all(settled);
  for (const [i, failed] of log.attempts.entries()) {
    const behind = log.attempts.slice(i + 1);
    for (const [j, later] of behind.entries())
      assert.ok(
        // an append with outcome none may be dispatched again, and later appends are then valid
        failed.came === 'done' ||
          later.came !== 'done' ||
          (failed.came === 'none' && wasOffsetRewritten(failed, behind.slice(0, j + 1))),
        `${log.id}: the append at ${later.base} was acknowledged after the one at ${failed.base}, which failed`,
      );
  }
}

function wasOffsetRewritten({ base }: SegmentLedger['attempts'][number], by: SegmentLedger['attempts']): boolean {
  return by.some((attempt) => attempt.came === 'done' && attempt.base <= base);
}

/** The base for the next append: the end of all appends that did not fail with outcome none. */
function endOf({ base, attempts }: SegmentLedger): number {
  return attempts.reduce((end, { next, came }) => (came === 'none' ? end : Math.max(end, next)), base);
}

/**
 * Awaits a call that makes assertions. Assertion failures propagate; errors that a failed I/O step explains are
 * ignored.
 */
async function ignoreIoErrors(what: string, call: Promise<void>): Promise<void> {
  try {
    await withTimeout(what, call);
  } catch (error) {
    if (!isIoFailure(error)) throw error;
  }
}

async function readBackLog(engine: StorageEngine, log: SegmentLedger): Promise<void> {
  if (log.end === undefined) {
    const recovered = await outcomeOf(`recover ${log.id}`, engine.recover(log.id, { epoch: 2 }));
    if (recovered.came !== 'done') return;
    log.end = recovered.value.end;
  }
  const opened = await outcomeOf(`open a reader of ${log.id}`, engine.openReader(log.id));
  if (opened.came !== 'done') return;
  await ignoreIoErrors(`read ${log.id}`, assertKept(log, opened.value));
  await outcomeOf('close a reader', opened.value.close());
}

/** Recovers the segment, as core does after a writer has failed. */
async function recoverAfterFailure(engine: StorageEngine, log: SegmentLedger): Promise<void> {
  const recovered = await outcomeOf('recover', engine.recover(log.id, { epoch: 2 }));
  if (recovered.came === 'done') log.end = recovered.value.end;
}

async function assertIngested(engine: StorageEngine, id: string): Promise<void> {
  const reader = await withTimeout('open a reader', engine.openReader(id));
  assert.deepEqual(reader.offsets(), { base: 50, committed: 60, end: 60, sealed: true });
  assertHolds(await readAll(logOf(reader)), 50, ingestedBatches().map(bodyOf));
  await reader.close();
}
