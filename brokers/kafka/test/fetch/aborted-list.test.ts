import { encodeBatch } from '@robustmq/core';
import filterAbortedMessages from 'kafkajs/src/consumer/filterAbortedMessages.js';
import { expect, test } from 'vitest';
import { listAborted } from '../../src/fetch/aborted-list.ts';

test.each([[[1, 2, 3]], [[2, 1, 3]], [[3, 2, 1]], [[3]], [[4, 3, 1]]])(
  'kafkajs skips a response that begins inside aborted transactions, with batches of the producers %j',
  (producers) => {
    const chunks = producers.map((id, at) => {
      const producer = { id, epoch: 0, sequence: 0 };
      const batch = Buffer.from(encodeBatch([{ timestamp: 1, key: null, value: null }], { producer }));
      batch.writeBigInt64BE(BigInt(10 + at));
      return batch;
    });
    const aborted = [...new Set([1, 2, 3, ...producers])].map((producerId) => ({
      producerId,
      first: producerId < 4 ? producerId : 10,
      last: 20,
    }));
    const messages = producers.map((producerId, at) => ({
      offset: 10 + at,
      batchContext: { producerId, inTransaction: true },
    }));
    expect(filterAbortedMessages({ messages, abortedTransactions: listAborted(aborted, 10, chunks) })).toEqual([]);
  },
);
