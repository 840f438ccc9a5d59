import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import filterAbortedMessages from 'kafkajs/src/consumer/filterAbortedMessages.js';
import { expect, test } from 'vitest';
import { encodeEnd } from '../../../../core/src/batch/transactions/control-batch.ts';
import { seed } from '../../../../test/support/seeds.ts';
import { abortedInResponse } from '../../src/fetch/aborted-list.ts';

/** Five producers take turns. Compaction has removed some of their aborted records. */
function randomLog(random) {
  const [log, aborted, open] = [[], [], new Map()];
  for (let offset = 0; offset < 100 || open.size > 0; offset++) {
    const producerId = offset < 100 ? Math.floor(random.next() * 5) : [...open.keys()][0];
    const begun = open.get(producerId) ?? { first: offset, ending: random.next() < 0.5 ? 'abort' : 'commit' };
    const { first, ending } = begun;
    const isEnd = first < offset && random.next() < 0.4;
    if (isEnd) open.delete(producerId);
    else open.set(producerId, begun);
    if (isEnd && ending === 'abort') aborted.push({ producerId, first, last: offset });
    if (!isEnd && ending === 'abort' && random.next() < 0.5) continue;
    const options = { producer: { id: producerId, epoch: 0, sequence: 0 }, transactional: true };
    const batch = Buffer.from(
      isEnd
        ? encodeEnd({ producerId, producerEpoch: 0, ending }, 1)
        : encodeBatch([{ timestamp: 1, key: null, value: null }], options),
    );
    batch.writeBigInt64BE(BigInt(offset));
    const key = isEnd ? Buffer.from([0, 0, 0, ending === 'abort' ? 0 : 1]) : null;
    log.push({ offset, key, batch, ending, batchContext: { producerId, inTransaction: true } });
  }
  return { log, aborted };
}

test('kafkajs sees exactly the committed records, wherever a response begins', () => {
  const random = new SeededRandom(seed);
  const records = (messages) => messages.filter(({ key }) => key === null).map(({ offset }) => offset);
  for (let round = 0; round < 10; round++) {
    const { log, aborted } = randomLog(random);
    for (let from = 0; from < log.length; from++) {
      const messages = log.slice(from);
      const listed = abortedInResponse(
        aborted.filter(({ last }) => last >= messages[0].offset),
        messages.map(({ batch }) => batch),
      );
      const abortedTransactions = listed.map(({ producerId, first }) => ({ producerId, firstOffset: first }));
      expect(records(filterAbortedMessages({ messages, abortedTransactions }))).toEqual(
        records(messages.filter(({ ending }) => ending === 'commit')),
      );
    }
  }
});
