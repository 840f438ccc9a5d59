import assert from 'node:assert/strict';
import { batch, bodyOf, logOf, readAll } from '../batches.ts';
import { appends, appendsDurably, type Check, durable, survivesCrashes } from '../check.ts';
import { assertEnd, assertHolds, refused } from '../expect.ts';
import { fill, open } from './segments.ts';

const STATE = new Uint8Array([7, 0, 255, 1]);

export const durabilityChecks: readonly Check[] = [
  {
    id: 'SHARD-020',
    level: 'MUST',
    area: 'durability',
    subject: 'log',
    promise: 'keep acknowledged data across several clean restarts',
    why: 'This is the most basic promise. Data that survives one restart can still be lost at the second, which is rarely tested.',
    claimed: appendsDurably,
    async run({ log }) {
      const bodies: Buffer[] = [];
      for (let round = 0; round < 3; round++) {
        const made = Array.from({ length: 20 }, (_, i) => batch({ tag: `r${round}-${i}`, records: 1 + (i % 3) }));
        bodies.push(...made.map(bodyOf));
        await Promise.all(made.map((bytes) => log.append([bytes])));
        await log.reopen({ crash: false });
        assertHolds(await readAll(log), 0, bodies);
      }
    },
  },
  {
    id: 'SHARD-021',
    level: 'MUST',
    area: 'durability',
    subject: 'log',
    promise: 'keep acknowledged data after a process crash',
    why: 'Acknowledging data that only a clean shutdown makes durable is the most common storage bug.',
    claimed: survivesCrashes,
    async run({ log }) {
      const bodies: Buffer[] = [];
      for (let round = 0; round < 3; round++) {
        const made = Array.from({ length: 20 }, (_, i) => batch({ tag: `r${round}-${i}` }));
        bodies.push(...made.map(bodyOf));
        await Promise.all(made.map((bytes) => log.append([bytes])));
        await log.reopen({ crash: true });
        assertHolds(await readAll(log), 0, bodies);
      }
    },
  },
  {
    id: 'SHARD-022',
    level: 'MUST',
    area: 'durability',
    subject: 'engine',
    promise: 'serve a sealed segment after a crash without any recovery',
    why: 'Sealing is final: core reads a sealed segment without ever recovering it.',
    claimed: survivesCrashes,
    async run(trial) {
      const writer = await open(trial.engine, { state: STATE });
      const bodies = await fill(writer, 30);
      await writer.seal();
      await trial.harness.reopen({ crash: true });
      const reader = await trial.engine.openReader('s-1');
      assert.deepEqual(reader.offsets(), { base: 0, committed: 30, end: 30, sealed: true });
      assertHolds(await readAll(logOf(reader)), 0, bodies);
      await reader.close();
    },
  },
  {
    id: 'SHARD-023',
    level: 'MUST',
    area: 'durability',
    subject: 'engine',
    promise: "store a segment's state together with the segment",
    why: 'Core resumes from that state after a restart. Storing data and state separately has lost deduplication state before, which turned a retry into a duplicate.',
    claimed: appends,
    async run(trial) {
      const writer = await open(trial.engine, { state: STATE });
      assert.deepEqual(new Uint8Array(await writer.state()), STATE);
      await fill(writer, 3);
      if (durable(trial.definition.capabilities, trial.harness)) {
        await trial.harness.reopen({ crash: trial.harness.canCrash });
        await trial.engine.recover('s-1', { epoch: 2 });
      } else await writer.seal();
      const reader = await trial.engine.openReader('s-1');
      assert.deepEqual(new Uint8Array(await reader.state()), STATE);
      await reader.close();
    },
  },
  {
    id: 'SHARD-024',
    level: 'MUST',
    area: 'durability',
    subject: 'engine',
    promise: 'report SEGMENT_LOST for segments lost in a restart, if it declares no durability',
    why: 'Returning an empty segment instead of reporting the loss restarts the offsets, and consumers silently skip or repeat records.',
    claimed: (capabilities) => capabilities.durability === 'none' && capabilities.append,
    async run(trial) {
      await fill(await open(trial.engine), 5);
      await trial.harness.reopen({ crash: false });
      await refused(trial.engine.recover('s-1', { epoch: 2 }), 'SEGMENT_LOST', 'none');
      await refused(trial.engine.openReader('s-1'), 'SEGMENT_LOST', 'none');
    },
  },
  {
    id: 'SHARD-025',
    level: 'MUST',
    area: 'durability',
    subject: 'engine',
    promise: 'keep its incarnation across a restart, and change it whenever its storage was emptied',
    why: 'Replicas that came back with a wiped disk as if nothing had changed have lost acknowledged data more than once.',
    async run(trial) {
      const { incarnation } = trial.engine;
      assert.ok(incarnation.length > 0);
      await trial.harness.reopen({ crash: false });
      if (durable(trial.definition.capabilities, trial.harness)) assert.equal(trial.engine.incarnation, incarnation);
      else assert.notEqual(trial.engine.incarnation, incarnation);
    },
  },
  {
    id: 'SHARD-026',
    level: 'MUST',
    area: 'durability',
    subject: 'engine',
    promise: 'keep a segment durably as soon as `create` has resolved',
    why: 'Meta has its entry by then. Recovery cannot find a segment that is only persisted with its first record.',
    claimed: survivesCrashes,
    async run(trial) {
      await open(trial.engine, { base: 42, state: STATE });
      await trial.harness.reopen({ crash: true });
      assertEnd(await trial.engine.recover('s-1', { epoch: 2 }), 42);
      const reader = await trial.engine.openReader('s-1');
      assert.deepEqual(new Uint8Array(await reader.state()), STATE);
      await reader.close();
    },
  },
];
