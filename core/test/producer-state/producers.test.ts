import { encodeBatch, readHeader } from '@robustmq/core/batch';
import { describe, expect, it } from 'vitest';
import { MAX_PRODUCERS, Producers } from '../../src/shard/state/producers.ts';

function header(id: number, epoch: number, sequence: number) {
  return readHeader(encodeBatch([{ timestamp: 1, key: null, value: null }], { producer: { id, epoch, sequence } }), 0);
}

describe('Producer state', () => {
  it('evicts the longest-idle producer, and a new epoch counts as activity', () => {
    const producers = new Producers();
    for (let id = 1; id <= MAX_PRODUCERS; id++) producers.apply(header(id, 0, 0), 1);
    producers.apply(header(1, 1, 0), 2);
    producers.apply(header(MAX_PRODUCERS + 1, 0, 0), 3);
    expect(producers.size).toBe(MAX_PRODUCERS);
    expect(producers.check(header(1, 1, 0))).toMatchObject({ kind: 'duplicate' });
    expect(producers.check(header(2, 0, 0))).toEqual({ kind: 'new' });
  });
});
