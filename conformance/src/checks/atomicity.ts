import assert from 'node:assert/strict';
import { batch, readAll } from '../batches.ts';
import { appends, type Check, survivesCrashes } from '../check.ts';
import { refused, settled } from '../expect.ts';

const BATCHES = 5;

export const atomicityChecks: readonly Check[] = [
  {
    id: 'SHARD-010',
    level: 'MUST',
    area: 'atomicity',
    subject: 'log',
    promise: 'make all batches of an append visible, or none of them',
    why: 'A transaction marker or a group of related messages is one append. Half of it is a state that never existed.',
    claimed: appends,
    async run({ log }) {
      let writing = true;
      const reading = (async () => {
        while (writing) {
          const { committed } = await log.offsets();
          assert.equal(committed % BATCHES, 0, `committed offset ${committed} is in the middle of an append`);
          await new Promise((resolve) => setImmediate(resolve));
        }
      })();
      const appending = Promise.all(Array.from({ length: 60 }, (_, i) => log.append(batchesOfAppend(i)))).finally(
        () => {
          writing = false;
        },
      );
      await Promise.all([reading, appending]);
      assert.equal((await readAll(log)).length, 60 * BATCHES);
    },
  },
  {
    id: 'SHARD-011',
    level: 'MUST',
    area: 'atomicity',
    subject: 'log',
    promise: 'keep only complete appends after a crash with many in flight',
    why: 'An unacknowledged append may or may not survive, but a partial one is a torn write mistaken for data.',
    claimed: survivesCrashes,
    async run({ log }) {
      const appends = Array.from({ length: 60 }, (_, i) => settled(log.append(batchesOfAppend(i))));
      await appends[20];
      await log.reopen({ crash: true });
      const found = await readAll(log);
      assert.equal(
        found.length % BATCHES,
        0,
        `found ${found.length} batches, which is not a multiple of the ${BATCHES} in each append`,
      );
      assert.ok(found.length >= 21 * BATCHES, 'an acknowledged append was lost');
      for (const [i, { body }] of found.entries())
        assert.ok(body.includes(`g${Math.floor(i / BATCHES)}-${i % BATCHES}/`), `batch ${i} has the wrong content`);
    },
  },
  {
    id: 'SHARD-012',
    level: 'MUST',
    area: 'atomicity',
    subject: 'log',
    promise: 'consume no offset for a rejected append',
    why: 'Outcome none means that the same append may be retried unchanged. A consumed offset would leave a permanent gap.',
    claimed: appends,
    async run({ log }) {
      await log.append([batch({ tag: 'one' })]);
      const broken = batch({ tag: 'broken' });
      broken[70] = (broken[70] ?? 0) ^ 1;
      await refused(log.append([batch({ tag: 'whole' }), broken]), 'BATCH_INVALID', 'none');
      await refused(log.append([batch()], { signal: AbortSignal.abort() }), 'ABORTED', 'none');
      assert.equal((await log.append([batch({ tag: 'two' })])).base, 1);
      const found = await readAll(log);
      assert.deepEqual(
        found.map(({ base }) => base),
        [0, 1],
      );
      assert.ok(found[1]?.body.includes('two/'));
    },
  },
];

function batchesOfAppend(i: number): Uint8Array[] {
  return Array.from({ length: BATCHES }, (_, part) => batch({ tag: `g${i}-${part}`, valueBytes: 30 + 400 * part }));
}
