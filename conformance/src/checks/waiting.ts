import assert from 'node:assert/strict';
import type { SegmentWriter, StorageEngine } from '@robustmq/core';
import { batch, batchOfBytes } from '../batches.ts';
import { appends, type Check, NotClaimed } from '../check.ts';
import { settled } from '../expect.ts';
import { withTimeout } from '../faults-io/ledger.ts';
import { open } from './segments.ts';

const BATCH_BYTES = 256 * 1024;
/** Exceeds the in-flight window of most engines, but is quick to write even on a slow disk. */
const MAX_APPENDS = 160;
const SETTLE_TIMEOUT_MS = 15_000;
/** Longer than any check's timeout, so a reader is either released by an event or the check fails. */
const FOREVER_MS = 600_000;

type EndWriter = (engine: StorageEngine, writer: SegmentWriter, id: string) => Promise<unknown>;

const WAYS_TO_END_WRITER: Readonly<Record<string, EndWriter>> = {
  'it is fenced': (engine, _, id) => engine.recover(id, { epoch: 2 }),
  'its segment is deleted': (engine, _, id) => engine.delete(id),
  'it is sealed': (_, writer) => writer.seal(),
  'it is closed': (_, writer) => writer.close(),
  // must be last, since nothing works afterwards
  'the engine is closed': (engine) => engine.close(),
};

export const waitingChecks: readonly Check[] = [
  {
    id: 'SHARD-272',
    level: 'MUST',
    area: 'limits',
    subject: 'engine',
    promise: 'settle all appends in flight and all `ready` waiters when a writer ends for any reason',
    why: "The shard waits on these promises with its clients' data. If one exit path forgets a promise, the shard hangs until the process is killed.",
    claimed: appends,
    async run({ engine }) {
      let waited = 0;
      for (const [i, [how, end]] of Object.entries(WAYS_TO_END_WRITER).entries()) {
        const id = `s-${i}`;
        const writer = await open(engine, { id });
        const calls: Promise<unknown>[] = [];
        for (let base = 0; base < MAX_APPENDS; base++) {
          const ready = writer.ready(BATCH_BYTES);
          if (ready !== undefined) {
            calls.push(settled(ready), settled(writer.ready(2 * BATCH_BYTES) ?? Promise.resolve()));
            waited++;
            break;
          }
          calls.push(settled(writer.append([batchOfBytes(BATCH_BYTES, base)], { base })));
        }
        calls.push(settled(end(engine, writer, id)));
        await withTimeout(`a call made on a writer before ${how}`, Promise.all(calls), SETTLE_TIMEOUT_MS);
      }
      if (waited === 0) throw new NotClaimed('its writers never applied backpressure');
    },
  },
  {
    id: 'SHARD-273',
    level: 'MUST',
    area: 'chains',
    subject: 'shard',
    promise: 'release a waiting reader when it aborts or the shard is closed, and keep serving the other readers',
    why: 'Clients constantly disconnect during long polls. Keeping their state until the timeout is a leak that grows with traffic, and waiting for them blocks shutdown.',
    async run(trial) {
      const wait = (signal?: AbortSignal) =>
        settled(
          trial.shard.read(0, {
            maxBytes: 1000,
            maxWaitMs: FOREVER_MS,
            ...(signal === undefined ? {} : { signal }),
          }),
        );
      const abortController = new AbortController();
      const [gone, early, stays] = [wait(abortController.signal), wait(AbortSignal.abort()), wait()];
      abortController.abort();
      for (const one of await withTimeout('a read that was aborted', Promise.all([gone, early])))
        if ('error' in one) assert.equal(one.error.code, 'ABORTED', one.error.message);
        else assert.equal(one.value.bytes, 0, 'an aborted read returned data from an empty shard');
      const { next } = await trial.shard.append([batch({ tag: 'at last' })]);
      const served = await withTimeout('a read that kept waiting', stays);
      assert.ok('value' in served && served.value.next === next, 'a waiting read did not return the new batch');
      const late = settled(trial.shard.read(next, { maxBytes: 1000, maxWaitMs: FOREVER_MS }));
      await withTimeout('the close', trial.harness.reopen({ crash: false }));
      const ended = await withTimeout('a read that was waiting when the shard closed', late);
      if ('value' in ended) assert.equal(ended.value.bytes, 0);
    },
  },
];
