import assert from 'node:assert/strict';
import {
  isStorageError,
  nodeFileSystem,
  type SegmentWriter,
  type StorageEngine,
  StorageError,
  systemClock,
} from '@robustmq/core';
import { FaultPlan, faultyFileSystem } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { batchOfBytes, bodyOf } from '../batches.ts';
import { appendsDurably, type Check, NotClaimed, workshopOf } from '../check.ts';
import { settled } from '../expect.ts';
import { withScratch } from '../faults/scratch.ts';
import { withTimeout } from '../faults-io/ledger.ts';
import { pause } from '../resources.ts';
import { assertReads, open } from './segments.ts';

const BATCH_BYTES = 256 * 1024;
/** Enough to use up any space that an engine preallocates. */
const MAX_APPENDS = 1200;
/** If this many appends cause no I/O through `ctx.fs`, assume that none will. */
const MAX_APPENDS_WITHOUT_IO = 32;
/** How long the engine may take to notice free space, since it may only poll for it. */
const FREE_SPACE_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 20;
/** An append still pending after this long is assumed to be waiting for space. A wrong guess does no harm. */
const BLOCKED_AFTER_MS = 500;

export const fullDiskChecks: readonly Check[] = [
  {
    id: 'SHARD-275',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise: 'reject writes to a full disk with outcome none, and resume automatically when space is freed',
    why: 'An operator who frees space at 3 a.m. expects that to be enough. Stores that stayed read-only until they were reset or restarted turned it into a second outage.',
    timeoutMs: 60_000,
    isLong: true,
    claimed: appendsDurably,
    async run({ harness }) {
      const workshop = workshopOf(harness);
      await withScratch(async (dir) => {
        const plan = new FaultPlan();
        const fs = faultyFileSystem(nodeFileSystem, plan);
        const { instance, unlock } = await workshop.open({ dir, meta: new MemoryMeta(), fs });
        try {
          await fillTheDisk(instance.engine, plan);
        } finally {
          plan.budget(undefined);
          await withTimeout('close', instance.close());
          await unlock();
        }
      });
    },
  },
];

async function fillTheDisk(engine: StorageEngine, plan: FaultPlan): Promise<void> {
  const log = new TrackedLog(await open(engine, { id: 'before' }));
  await log.append();
  plan.budget(0);
  const steps = plan.steps();
  const mayUseDisk = (appends: number): boolean => appends < MAX_APPENDS_WITHOUT_IO || plan.steps() > steps;
  let outcome: 'done' | 'waits' | StorageError = 'done';
  for (let i = 0; outcome === 'done' && i < MAX_APPENDS && mayUseDisk(i); i++)
    outcome = await Promise.race([log.append(), blockedTimeout()]);
  if (outcome === 'done' || isStorageError(outcome, 'SEGMENT_MUST_ROLL'))
    throw new NotClaimed('its appends use no disk space through ctx.fs');
  // an append accepted before the engine noticed the full disk may wait for space
  if (outcome !== 'waits') {
    assertFull(outcome);
    assertFull(await log.append());
  }

  plan.budget(undefined);
  await log.settled();
  const until = systemClock.monotonic() + FREE_SPACE_TIMEOUT_MS;
  const retryWhileFull = async (what: () => Promise<unknown>): Promise<void> => {
    for (let result = await what(); result instanceof StorageError; result = await what()) {
      assertFull(result);
      assert.ok(systemClock.monotonic() < until, 'the engine still reports DISK_FULL long after space was freed');
      await pause(POLL_INTERVAL_MS);
    }
  };
  await retryWhileFull(() => log.append());
  await retryWhileFull(() => log.seal());
  await assertReads(engine, 'before', log.bodies);
  await retryWhileFull(async () => {
    const created = await settled(withTimeout('create', open(engine, { id: 'after' })));
    return 'value' in created ? await new TrackedLog(created.value).append() : created.error;
  });
}

/** A writer that records which batches were acknowledged. */
class TrackedLog {
  readonly bodies: Buffer[] = [];
  readonly #writer: SegmentWriter;
  #last: Promise<unknown> = Promise.resolve();

  constructor(writer: SegmentWriter) {
    this.#writer = writer;
  }

  append(): Promise<'done' | StorageError> {
    const appended = this.#append();
    this.#last = appended;
    return appended;
  }

  /** Waits for the last append to settle. */
  async settled(): Promise<void> {
    await withTimeout('an append waiting for space that has been freed', this.#last);
  }

  async seal(): Promise<StorageError | undefined> {
    const sealed = await settled(withTimeout('seal', this.#writer.seal()));
    if ('error' in sealed) return sealed.error;
    assert.deepEqual(sealed.value, { end: this.bodies.length });
    return undefined;
  }

  async #append(): Promise<'done' | StorageError> {
    const bytes = batchOfBytes(BATCH_BYTES, this.bodies.length);
    await this.#writer.ready(BATCH_BYTES);
    const appended = await settled(this.#writer.append([bytes], { base: this.bodies.length }));
    if ('error' in appended) return appended.error;
    this.bodies.push(bodyOf(bytes));
    return 'done';
  }
}

function assertFull(outcome: 'done' | StorageError): void {
  assert.ok(outcome !== 'done', 'an append was accepted after an earlier one failed for lack of space');
  assert.equal(outcome.code, 'DISK_FULL', outcome.message);
  assert.deepEqual([outcome.outcome, outcome.retryable], ['none', true], 'outcome and retryable of DISK_FULL');
}

async function blockedTimeout(): Promise<'waits'> {
  await pause(BLOCKED_AFTER_MS);
  return 'waits';
}
