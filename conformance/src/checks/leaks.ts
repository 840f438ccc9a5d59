import assert from 'node:assert/strict';
import { nodeFileSystem, type StorageEngine } from '@robustmq/core';
import { FaultPlan, faultyFileSystem } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { batch } from '../batches.ts';
import { appends, type Check, type EngineFactory, type EngineTrial, workshopOf } from '../check.ts';
import { refused, settled } from '../expect.ts';
import { withTempDir } from '../faults/scratch.ts';
import { activeResources, CountedClock, eventually, heldBytes, openFileNames, openFiles, pause } from '../resources.ts';
import { chunks, fill, ingestOptions, open, singleRecordBatches, storeSegment } from './segments.ts';

export const leakChecks: readonly Check[] = [
  {
    id: 'SHARD-130',
    level: 'MUST',
    area: 'leaks',
    subject: 'engine',
    promise: 'settle every append that is in flight when it is closed',
    why: 'A promise that never settles leaves a client waiting forever and makes shutdown hang.',
    claimed: appends,
    async run({ engine }) {
      const writers = await Promise.all([1, 2, 3].map(async (i) => await open(engine, { id: `s-${i}` })));
      const appends = writers.flatMap((writer) =>
        Array.from({ length: 30 }, (_, i) => settled(writer.append([batch({ base: i })], { base: i }))),
      );
      await engine.close();
      for (const result of await Promise.all(appends))
        if ('error' in result) assert.notEqual(result.error.code, 'INVALID_ARGUMENT');
    },
  },
  {
    id: 'SHARD-131',
    level: 'MUST',
    area: 'leaks',
    subject: 'engine',
    promise: 'allow being closed twice, and reject every call afterwards',
    why: 'Shutting down a node often closes a component twice.',
    async run({ engine, definition }) {
      const writer = definition.capabilities.append ? await open(engine) : undefined;
      await Promise.all([engine.close(), engine.close()]);
      await engine.close();
      await refused(open(engine, { id: 's-2' }), ['CLOSED', 'NOT_SUPPORTED'], 'none');
      await refused(engine.recover('s-1', { epoch: 2 }), 'CLOSED', 'none');
      await refused(engine.list({ prefix: '', limit: 1 }), 'CLOSED', 'none');
      if (writer === undefined) return;
      await refused(writer.append([batch()], { base: 0 }), 'CLOSED', 'none');
      await refused(writer.read(0, { maxBytes: 1 }), 'CLOSED', 'none');
      await settled(writer.close());
    },
  },
  {
    id: 'SHARD-132',
    level: 'MUST',
    area: 'leaks',
    subject: 'engine',
    promise: 'keep no files open for deleted segments',
    why: 'Leaking one file descriptor per segment works for a week, and then nothing can be opened any more.',
    claimed: () => openFiles() !== undefined,
    async run(trial) {
      const { engine } = trial;
      const round = async (from: number): Promise<void> => {
        for (let i = from; i < from + 20; i++) {
          const first = await storeSegment(trial, singleRecordBatches(3), { id: `s-${i}` });
          await first.seal?.();
          const reader = await engine.openReader(`s-${i}`);
          await reader.read(0, { maxBytes: 1 });
          await reader.close();
          await first.close();
          await engine.delete(`s-${i}`);
        }
      };
      await round(0);
      const before = openFiles() ?? 0;
      for (let i = 1; i <= 3; i++) await round(i * 20);
      // released files may take a moment to close
      const after = (await eventually(openFiles, (now = 0) => now <= before + 10)) ?? 0;
      assert.ok(after <= before + 10, `${before} files were open after 20 segments, ${after} after 80`);
    },
  },
  {
    id: 'SHARD-133',
    level: 'MUST',
    area: 'leaks',
    subject: 'engine',
    promise: 'release all files, threads and sockets when it is closed',
    why: 'A process that cannot exit gets killed, and the next start has to recover from that.',
    claimed: () => openFiles() !== undefined,
    async run(trial) {
      await trial.harness.reopen({ crash: false });
      const before = openFileNames();
      for (let i = 0; i < RESTARTS; i++) {
        if (trial.definition.capabilities.append && i < 5) await fill(await open(trial.engine, { id: `s-${i}` }), 3);
        await trial.harness.reopen({ crash: false });
      }
      const after = await eventually(openFileNames, ({ length }) => length <= before.length + DESCRIPTORS_PER_THREAD);
      const more = after.filter((name) => !before.includes(name)).slice(0, 10);
      assert.ok(
        after.length <= before.length + DESCRIPTORS_PER_THREAD,
        `${before.length} files were open before ${RESTARTS} restarts and ${after.length} after: ${more.join(', ')}`,
      );
    },
  },
  {
    id: 'SHARD-134',
    level: 'MUST',
    area: 'leaks',
    subject: 'engine',
    promise: 'leave no pending timer and nothing that keeps the process alive when it is closed',
    why: 'A timer that fires after close uses released resources. One that keeps the process alive turns every stop into a kill.',
    async run(trial) {
      await inDirectory(trial, async (dir, workshop) => {
        const before = activeResources();
        const meta = new MemoryMeta();
        for (let i = 0; i < OPEN_CLOSE_CYCLES; i++) {
          const clock = new CountedClock();
          const { instance } = await workshop.open({ dir, meta, clock });
          await exerciseAllOperations(trial, instance.engine, `r${i}-`);
          await instance.close();
          assert.equal(clock.timers, 0, 'timers still pending after close');
        }
        // the process has a few transient resources of its own; a leak per restart adds up to more than those
        const more = await eventually(
          () =>
            [...activeResources()].filter(
              ([kind, now]) =>
                KEEP_ALIVE_RESOURCES.test(kind) &&
                now >= (before.get(kind) ?? 0) + OPEN_CLOSE_CYCLES - UNRELATED_RESOURCES,
            ),
          ({ length }) => length === 0,
        );
        assert.deepEqual(more, [], 'new resources that keep the process alive after close');
      });
    },
  },
  {
    id: 'SHARD-135',
    level: 'MUST',
    area: 'leaks',
    subject: 'engine',
    promise: 'release its memory when it is closed',
    why: 'A buffer that outlives its instance is found weeks later by the OOM killer.',
    timeoutMs: 60_000,
    isLong: true,
    async run(trial) {
      await inDirectory(trial, async (dir, workshop) => {
        const meta = new MemoryMeta();
        const round = async (i: number): Promise<void> => {
          const { instance } = await workshop.open({ dir, meta });
          await exerciseAllOperations(trial, instance.engine, `r${i}-`);
          await instance.close();
        };
        for (let i = 0; i < WARMUP_ROUNDS; i++) await round(i);
        const before = heldBytes();
        for (let i = WARMUP_ROUNDS; i < WARMUP_ROUNDS + ROUNDS; i++) await round(i);
        const limit = before + ROUNDS * BYTES_PER_ROUND;
        const after = await eventually(heldBytes, (now) => now <= limit);
        assert.ok(after <= limit, `memory in use grew from ${before} to ${after} bytes over ${ROUNDS} more restarts`);
      });
    },
  },
  {
    id: 'SHARD-136',
    level: 'MUST',
    area: 'leaks',
    subject: 'engine',
    promise: 'cause no unhandled rejection, whatever fails and whichever calls are aborted',
    why: 'Node.js exits on the first unhandled rejection. A failed write to one segment has taken down whole nodes that way.',
    claimed: appends,
    async run(trial) {
      await inDirectory(trial, async (dir, workshop) => {
        const seen: unknown[] = [];
        const see = (reason: unknown): void => void seen.push(reason);
        process.on('unhandledRejection', see);
        try {
          await failAbortAndClose(dir, workshop);
          // unhandled rejections are reported at the end of the tick
          for (let i = 0; i < 3; i++) await pause(5);
        } finally {
          process.off('unhandledRejection', see);
        }
        assert.deepEqual(seen.map(String), [], 'unhandled rejections');
      });
    },
  },
];

/**
 * Enough restarts that one leaked descriptor per restart exceeds the normal fluctuation, even if the first count
 * includes a thread's descriptors and the second does not.
 */
const RESTARTS = 14;
/**
 * A thread's event loop holds five descriptors from the start, and the thread may also read or write its compile cache.
 */
const DESCRIPTORS_PER_THREAD = 8;
const OPEN_CLOSE_CYCLES = 6;
const UNRELATED_RESOURCES = 2;
const WARMUP_ROUNDS = 2;
const ROUNDS = 4;
/** Allows for compiled code and what garbage collection leaves behind. Far smaller than any engine's buffers. */
const BYTES_PER_ROUND = 1024 * 1024;

/**
 * The resource kinds that keep a process alive: sockets, pipes, threads, watchers and timers. Other resources end by
 * themselves.
 */
const KEEP_ALIVE_RESOURCES = /Wrap$|^MessagePort$|^Worker$|^Timeout$|^Immediate$/;

async function inDirectory(
  { harness }: EngineTrial,
  run: (dir: string, workshop: EngineFactory) => Promise<void>,
): Promise<void> {
  const workshop = workshopOf(harness);
  await withTempDir('leaks', (dir) => run(dir, workshop));
}

/** Exercises every operation that could leak a resource. */
async function exerciseAllOperations({ definition }: EngineTrial, engine: StorageEngine, prefix = ''): Promise<void> {
  const taken = ingestOptions(1);
  await engine.ingest(`${prefix}in`, taken, chunks(batch()));
  const reader = await engine.openReader(`${prefix}in`);
  await reader.read(0, { maxBytes: 1 });
  await reader.close();
  await engine.openReader(`${prefix}in`); // left open
  if (!definition.capabilities.append) return;
  for (let i = 0; i < 5; i++) {
    const writer = await open(engine, { id: `${prefix}s-${i}` });
    await fill(writer, 20, { valueBytes: 10_000 });
    if (i === 1) await writer.seal();
    if (i === 2) await engine.recover(`${prefix}s-2`, { epoch: 2 });
    if (i === 3) await engine.delete(`${prefix}s-3`);
  }
}

/**
 * Injects disk errors while writers are active, aborts some calls, and closes the engine with calls still pending.
 * Every call's rejection is handled here, so any unhandled one is the engine's.
 */
async function failAbortAndClose(dir: string, workshop: EngineFactory): Promise<void> {
  const plan = new FaultPlan();
  const { instance } = await workshop.open({
    dir,
    meta: new MemoryMeta(),
    fs: faultyFileSystem(nodeFileSystem, plan),
  });
  const { engine } = instance;
  const writers = await Promise.all([0, 1, 2].map((i) => open(engine, { id: `s-${i}` })));
  await Promise.all(writers.map((writer) => fill(writer, 3)));
  plan.failStep(2, { how: 'error', every: 1 });
  const calls: Promise<unknown>[] = [];
  const track = (...more: readonly (Promise<unknown> | undefined)[]): void => {
    for (const call of more) if (call !== undefined) calls.push(call.catch(() => {}));
  };
  for (const [i, writer] of writers.entries()) {
    const abortController = new AbortController();
    for (let base = 3; base < 8; base++)
      track(writer.append([batch({ base })], base === 5 ? { base, signal: abortController.signal } : { base }));
    abortController.abort();
    track(writer.ready(1024), writer.flush());
    if (i === 1) track(writer.seal(), engine.recover('s-1', { epoch: 2 }));
  }
  track(open(engine, { id: 's-9' }), engine.delete('s-2'), engine.recover('nobody', { epoch: 1 }));
  const options = ingestOptions(1);
  track(engine.ingest('in', options, chunks(batch())));
  track(
    engine.ingest(
      'in-2',
      options,
      // biome-ignore lint/correctness/useYield: a source that fails before it gives anything
      (async function* (): AsyncGenerator<Uint8Array> {
        throw new Error('the source is gone');
      })(),
    ),
  );
  await Promise.all(calls.slice(0, calls.length >> 1));
  track(instance.close());
  await Promise.all(calls);
  plan.release();
  await instance.close().catch(() => {});
}
