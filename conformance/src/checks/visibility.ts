import assert from 'node:assert/strict';
import { batch, parseBatches } from '../batches.ts';
import { appends, type Check } from '../check.ts';
import { open } from './segments.ts';

export const visibilityChecks: readonly Check[] = [
  {
    id: 'SHARD-030',
    level: 'MUST',
    area: 'visibility',
    subject: 'log',
    promise: 'make an acknowledged append readable immediately',
    why: 'A client that reads after an acknowledged write expects to find it.',
    claimed: appends,
    async run({ log }) {
      for (let i = 0; i < 50; i++) {
        const { base, next } = await log.append([batch({ tag: `m${i}` })]);
        const { committed } = await log.offsets();
        assert.ok(committed >= next, `acknowledged up to ${next}, committed is ${committed}`);
        const [found] = parseBatches((await log.read(base, 1)).bytes);
        assert.ok(found?.body.includes(`m${i}/`), `append ${i} cannot be read`);
      }
    },
  },
  {
    id: 'SHARD-031',
    level: 'MUST',
    area: 'visibility',
    subject: 'log',
    promise: 'return nothing at or past the committed offset',
    why: 'A consumer may already have acted on a record that is then lost in a crash.',
    claimed: appends,
    async run({ log }) {
      // otherwise all later appends may wait for the first segment and be committed together
      await log.append([batch({ tag: 'first' })]);
      let writing = true;
      const reading = (async () => {
        while (writing) {
          const { start, committed } = await log.offsets();
          const { bytes } = await log.read(Math.max(start, committed - 3), 1_000_000);
          const last = parseBatches(bytes).at(-1);
          const after = (await log.offsets()).committed;
          assert.ok((last?.next ?? 0) <= after, `read up to ${last?.next}, committed is ${after}`);
          await new Promise((resolve) => setImmediate(resolve));
        }
      })();
      const append = async (): Promise<void> => {
        const appends: Promise<unknown>[] = [];
        for (let i = 0; i < 200; i++) {
          appends.push(log.append([batch({ tag: `m${i}`, valueBytes: 500 })]));
          // let some commit while others are in flight
          if (i % 10 === 9) await new Promise((resolve) => setImmediate(resolve));
        }
        await Promise.all(appends);
      };
      const appending = append().finally(() => {
        writing = false;
      });
      await Promise.all([reading, appending]);
    },
  },
  {
    id: 'SHARD-032',
    level: 'MUST',
    area: 'visibility',
    subject: 'engine',
    promise: 'never move the committed offset backwards or past what was dispatched',
    why: 'A reader that has seen an offset treats a smaller one as a truncated log and starts over.',
    claimed: appends,
    async run({ engine }) {
      const writer = await open(engine);
      let last = 0;
      const checkOffsets = (dispatched: number): void => {
        const { committed, end } = writer.offsets();
        assert.ok(committed >= last, `committed went from ${last} to ${committed}`);
        assert.ok(
          committed <= end && end <= dispatched,
          `committed ${committed}, end ${end}, dispatched ${dispatched}`,
        );
        last = committed;
      };
      const appends: Promise<unknown>[] = [];
      for (let i = 0; i < 200; i++) {
        appends.push(writer.append([batch({ base: i })], { base: i }));
        checkOffsets(i + 1);
        checkOffsets(i + 1);
        if (i % 20 === 0) await new Promise((resolve) => setImmediate(resolve));
      }
      await Promise.all(appends);
      checkOffsets(200);
      await writer.seal();
      checkOffsets(200);
      assert.equal(last, 200);
    },
  },
  {
    id: 'SHARD-033',
    level: 'MUST',
    area: 'visibility',
    subject: 'engine',
    promise: 'advance the committed offset past an append before the append settles',
    why: 'Core wakes waiting readers when an append settles. If that is too early, they find nothing and are not woken again.',
    claimed: appends,
    async run({ engine }) {
      const writer = await open(engine);
      await Promise.all(
        Array.from({ length: 50 }, async (_, i) => {
          const { next } = await writer.append([batch({ base: i })], { base: i });
          const { committed } = writer.offsets();
          assert.ok(committed >= next, `settled up to ${next}, committed is ${committed}`);
          assert.equal(parseBatches((await writer.read(i, { maxBytes: 1 })).bytes)[0]?.base, i);
        }),
      );
    },
  },
];
