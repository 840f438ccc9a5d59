import { readHeader } from '@robustmq/core';
import { expect, it } from 'vitest';
import { Producers } from '../../src/producer-state/producers.ts';
import { PendingSequences } from '../../src/shard/pending-sequences.ts';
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
