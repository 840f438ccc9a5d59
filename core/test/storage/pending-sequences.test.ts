import { readHeader } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, it } from 'vitest';
import { Producers } from '../../src/shard/state/producers.ts';
import { PendingSequences } from '../../src/shard/write/pending-sequences.ts';
import { batch } from './harness.ts';

const header = (sequence) => readHeader(batch(['a'], { id: 7, epoch: 0, sequence }));

it("a producer's refused batch blocks its later batches only until the refused batch turns out to be stored", () => {
  const [pending, committed] = [new PendingSequences(), new Producers()];
  // the batch was resent and abandoned while the first attempt's outcome was unknown
  pending.expectRetry(header(0));
  expect(() => pending.check(header(1), committed)).toThrow(/comes first/);
  committed.apply(header(0), 0);
  expect(pending.check(header(0), committed)).toMatchObject({ kind: 'duplicate' });
  expect(() => pending.check(header(2), committed)).toThrow(/sent sequence \d+, expected \d+/);
  expect(pending.check(header(1), committed)).toEqual({ kind: 'new' });
});

it.each([3, 17, 60])('the batches in flight of %i producers are told apart, whichever settle first', (producers) => {
  const random = new SeededRandom(producers);
  const pick = (below) => Math.floor(random.next() * below);
  const [pending, committed] = [new PendingSequences(), new Producers()];
  const inFlight = Array.from({ length: producers }, () => []);
  for (let step = 0; step < 3000; step++) {
    const producerId = pick(producers);
    const own = inFlight[producerId];
    // alternate between filling and draining, so that the producers outgrow the list and fit in it again
    if (pick(10) < (step % 1000 < 300 ? 7 : 1)) {
      own.push({ producerId, producerEpoch: 0, baseSequence: (own.at(-1)?.baseSequence ?? 0) + 1, lastOffsetDelta: 0 });
      pending.add(own.at(-1));
    } else if (own.length > 0) pending.remove(pick(4) === 0 ? own.pop() : own.shift());
    expect(inFlight.map((_, id) => pending.isPending(id))).toEqual(inFlight.map(({ length }) => length > 0));
    for (const entry of own) expect(pending.check({ ...entry }, committed).entry).toBe(entry);
  }
});
