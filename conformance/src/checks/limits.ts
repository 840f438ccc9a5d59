import assert from 'node:assert/strict';
import { MAX_STATE_BYTES, type SegmentReader } from '@robustmq/core';
import { batch, batchOfBytes, bodyOf, logOf, readAll } from '../batches.ts';
import { appends, appendsDurably, type Check } from '../check.ts';
import { assertEnd, assertHolds, refused, settled } from '../expect.ts';
import { open, singleRecordBatches, storeSegment, verifyWriterAndReader } from './segments.ts';

export const limitChecks: readonly Check[] = [
  {
    id: 'SHARD-120',
    level: 'MUST',
    area: 'limits',
    subject: 'engine',
    promise: 'accept a batch of exactly maxBatchBytes, and reject one that is a byte larger',
    why: 'Topics are validated against that limit when they are created. A limit that is slightly off fails later, in production.',
    claimed: appends,
    async run({ engine, definition }) {
      const { maxBatchBytes } = definition.capabilities;
      const writer = await open(engine);
      const large = batchOfBytes(maxBatchBytes);
      const body = bodyOf(large);
      await writer.ready(maxBatchBytes);
      await writer.append([large], { base: 0 });
      await refused(writer.append([batchOfBytes(maxBatchBytes + 1, 1)], { base: 1 }), 'BATCH_TOO_LARGE', 'none');
      assertHolds(await readAll(logOf(writer)), 0, [body]);
    },
  },
  {
    id: 'SHARD-121',
    level: 'MUST',
    area: 'limits',
    subject: 'engine',
    promise: 'have an in-flight window of at least two maximum-size batches',
    why: 'With a smaller window, one large message stalls the pipeline or is never accepted.',
    claimed: appends,
    async run({ engine, definition }) {
      const { maxBatchBytes } = definition.capabilities;
      const writer = await open(engine);
      await writer.ready(2 * maxBatchBytes);
      const two = [batchOfBytes(maxBatchBytes, 0), batchOfBytes(maxBatchBytes, 1)];
      assert.deepEqual(await writer.append(two, { base: 0 }), { next: 2 });
    },
  },
  {
    id: 'SHARD-122',
    level: 'MUST',
    area: 'limits',
    subject: 'engine',
    promise: 'reject an append while `ready` applies backpressure, and accept it once `ready` allows it',
    why: 'An unbounded queue only postpones an outage. Rejecting an append that `ready` allowed makes every caller spin.',
    claimed: appends,
    async run({ engine }) {
      const writer = await open(engine);
      const size = 256 * 1024;
      const appends: ReturnType<typeof settled<{ readonly next: number }>>[] = [];
      let waits = 0;
      for (let base = 0; base < 200 && waits < 5; base++) {
        const ready = writer.ready(size);
        if (ready !== undefined) {
          waits++;
          await refused(writer.append([batchOfBytes(size, base)], { base }), 'BACKPRESSURE', 'none');
          await ready;
        }
        appends.push(settled(writer.append([batchOfBytes(size, base)], { base })));
      }
      const results = await Promise.all(appends);
      const firstErrorIndex = results.findIndex((result) => 'error' in result);
      const first = results[firstErrorIndex];
      // once `ready` allows an append, the only valid rejection is a request to roll
      if (first !== undefined && 'error' in first) assert.equal(first.error.code, 'SEGMENT_MUST_ROLL');
      assert.equal(writer.offsets().committed, first === undefined ? results.length : firstErrorIndex);
    },
  },
  {
    id: 'SHARD-123',
    level: 'MUST',
    area: 'limits',
    subject: 'log',
    promise: 'never apply an append whose signal was already aborted',
    why: 'The caller has already reported a failure to its client. If the record is stored anyway, a retry duplicates it.',
    claimed: appends,
    async run({ log }) {
      await log.append([batch({ tag: 'one' })]);
      for (let i = 0; i < 5; i++)
        await refused(log.append([batch({ tag: 'never' })], { signal: AbortSignal.abort() }), 'ABORTED', 'none');
      await log.append([batch({ tag: 'two' })]);
      const found = await readAll(log);
      assert.deepEqual(
        found.map(({ base }) => base),
        [0, 1],
      );
      assert.ok(!found.some(({ body }) => body.includes('never')));
    },
  },
  {
    id: 'SHARD-124',
    level: 'MUST',
    area: 'limits',
    subject: 'log',
    promise: 'only stop waiting, without undoing the append, when it is aborted after the call',
    why: 'Undoing the append would leave a gap before the appends dispatched after it.',
    claimed: appends,
    async run({ log }) {
      const aborts = Array.from({ length: 40 }, () => new AbortController());
      const appends = aborts.map(({ signal }, i) => settled(log.append([batch({ tag: `m${i}` })], { signal })));
      for (const [i, abort] of aborts.entries()) if (i % 3 === 0) abort.abort();
      const results = await Promise.all(appends);
      const last = await log.append([batch({ tag: 'last' })]);
      assert.equal((await readAll(log)).at(-1)?.base, last.base);
      const found = await readAll(log);
      for (const [i, result] of results.entries()) {
        const there = found.some(({ body }) => body.includes(`m${i}/`));
        if ('value' in result) assert.ok(there, `append ${i} was acknowledged but is missing`);
        else {
          assert.equal(result.error.code, 'ABORTED');
          if (result.error.outcome === 'none') assert.ok(!there, `append ${i} failed with outcome none but was stored`);
        }
      }
    },
  },
  {
    id: 'SHARD-125',
    level: 'MUST',
    area: 'limits',
    subject: 'engine',
    promise: 'store a segment state of the maximum size, and reject a larger one',
    why: 'With many producers the producer state is large, and a topic that cannot roll can no longer be written to.',
    async run(trial) {
      const state = new Uint8Array(MAX_STATE_BYTES).map((_, i) => i * 31);
      const holdsState = async (reader: SegmentReader): Promise<void> =>
        assert.ok(Buffer.from(await reader.state()).equals(state), 'the state came back changed');
      await verifyWriterAndReader(trial, singleRecordBatches(2), holdsState, { state });
      const larger = { id: 's-2', state: new Uint8Array(MAX_STATE_BYTES + 1) };
      await refused(storeSegment(trial, singleRecordBatches(1), larger), 'INVALID_ARGUMENT', 'none');
    },
  },
  {
    id: 'SHARD-126',
    level: 'MUST',
    area: 'limits',
    subject: 'engine',
    promise: 'reject invalid arguments and change nothing',
    why: 'A poorly validated argument ends up in a file name, an index or an object key, and is found months later.',
    claimed: appends,
    async run({ engine }) {
      const state = new Uint8Array(0);
      for (const id of ['', 'A', 'a/b', '..', 'a'.repeat(129), 'ä'])
        await refused(open(engine, { id }), 'INVALID_ARGUMENT', 'none');
      for (const base of [-1, 0.5, Number.NaN, 2 ** 53])
        await refused(open(engine, { base }), 'INVALID_ARGUMENT', 'none');
      for (const epoch of [-1, 0.5, 2 ** 40]) await refused(open(engine, { epoch }), 'INVALID_ARGUMENT', 'none');
      await refused(engine.list({ prefix: '', limit: 0 }), 'INVALID_ARGUMENT', 'none');
      await refused(engine.recover('../x', { epoch: 1 }), 'INVALID_ARGUMENT', 'none');
      await refused(
        engine.ingest('s', { base: 5, end: 4, epoch: 1, state, uid: 'u' }, (async function* () {})()),
        'INVALID_ARGUMENT',
        'none',
      );
      const writer = await open(engine);
      for (const batches of [
        [],
        [new Uint8Array(3)],
        [batch().subarray(1)],
        [Buffer.concat([batch(), batch({ base: 1 })])],
      ])
        await refused(writer.append(batches, { base: 0 }), ['INVALID_ARGUMENT', 'BATCH_INVALID'], 'none');
      for (const from of [-1, 0.5, Number.NaN])
        await refused(writer.read(from, { maxBytes: 1 }), 'INVALID_ARGUMENT', 'none');
      assert.equal((await writer.append([batch()], { base: 0 })).next, 1);
      assert.deepEqual(await engine.list({ prefix: '', limit: 10 }), ['s-1']);
    },
  },
  {
    id: 'SHARD-127',
    level: 'MUST',
    area: 'limits',
    subject: 'engine',
    promise: 'keep a maximum-size append and state, and later appends, across a restart',
    why: 'If the read limit is smaller than the write limit, a valid append looks like a torn tail and is truncated along with everything after it.',
    claimed: appendsDurably,
    async run(trial) {
      const { maxBatchBytes } = trial.definition.capabilities;
      const state = new Uint8Array(MAX_STATE_BYTES).map((_, i) => i * 31);
      const writer = await open(trial.engine, { state });
      const made = [batchOfBytes(maxBatchBytes, 0), batchOfBytes(maxBatchBytes, 1), batch({ base: 2, tag: 'behind' })];
      const bodies = made.map(bodyOf);
      await writer.ready(2 * maxBatchBytes);
      await writer.append(made.slice(0, 2), { base: 0 });
      await writer.append(made.slice(2), { base: 2 });
      await trial.harness.reopen({ crash: trial.harness.canCrash });
      assertEnd(await trial.engine.recover('s-1', { epoch: 2 }), 3);
      const reader = await trial.engine.openReader('s-1');
      assertHolds(await readAll(logOf(reader)), 0, bodies);
      assert.ok(Buffer.from(await reader.state()).equals(state), 'the state came back changed');
      await reader.close();
    },
  },
];
