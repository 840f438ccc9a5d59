import { encodeBatch, StorageError } from '@robustmq/core';
import { describe, expect, it } from 'vitest';
import { ERRORS } from '../../src/error-codes.ts';
import { makeBatch } from '../support/batch.ts';
import { CoreClient, settled } from '../support/core-client.ts';
import { produceTo } from '../support/requests.ts';

const PRODUCE = 0;

async function withTopic(surroundings = {}) {
  const client = new CoreClient(surroundings);
  const topic = await client.storage.createTopic('t', { overrides: { shards: 2 } });
  return { client, topic, shard: client.storage.shard(topic, 0) };
}

function responseWith(errorCode: number, rest: object = {}): object {
  return { responses: [{ partitionResponses: [{ index: 0, errorCode, ...rest }] }] };
}

describe('Produce', () => {
  it.each([3, 7, 8, 9, 12])(
    'version %i stores the batch as sent, with offset and epoch written in, and answers when it is durable',
    async (version) => {
      const { client, shard } = await withTopic();
      const batch = makeBatch({ records: 3 });
      expect(await client.call(PRODUCE, version, produceTo('t', { batch }))).toMatchObject(
        responseWith(0, { baseOffset: 0 }),
      );
      expect(await client.call(PRODUCE, version, produceTo('t', { batch }))).toMatchObject(
        responseWith(0, { baseOffset: 3 }),
      );
      expect(shard.batches[1]?.subarray(16)).toEqual(batch.subarray(16));
      expect(shard.batches[1]?.readBigInt64BE(0)).toBe(3n);
      expect(shard.batches[1]?.readInt32BE(12)).toBe(shard.epoch);
    },
  );

  it.each([5, 9])('version %i returns the log start offset', async (version) => {
    const { client, shard } = await withTopic();
    shard.logStart = 3;
    expect(await client.call(PRODUCE, version, produceTo('t'))).toMatchObject(responseWith(0, { logStartOffset: 3 }));
    expect(await client.call(PRODUCE, version, produceTo('t', { index: 7 }))).toMatchObject({
      responses: [{ partitionResponses: [{ logStartOffset: -1 }] }],
    });
  });

  it('version 13 names topics by id', async () => {
    const { client, topic } = await withTopic();
    expect(await client.call(PRODUCE, 13, produceTo('', { topicId: topic.id }))).toMatchObject(responseWith(0));
    const unknown = '12345678-1234-4234-8234-123456789012';
    expect(await client.call(PRODUCE, 13, produceTo('', { topicId: unknown }))).toMatchObject(
      responseWith(ERRORS.UNKNOWN_TOPIC_ID),
    );
  });

  it('hands core a view of the request, not a copy', async () => {
    const { client, shard } = await withTopic();
    const frame = client.frame(PRODUCE, 7, produceTo('t', { batch: makeBatch({ payload: 5000 }) }));
    client.connection.receive(frame);
    await client.answer(PRODUCE, 7);
    expect(shard.given[0]?.buffer).toBe(frame.buffer);
  });

  it('sends no response for acks=0, and closes the connection if the write fails', async () => {
    const { client, shard } = await withTopic();
    client.send(PRODUCE, 7, produceTo('t', { acks: 0 }));
    client.send(18, 0, {});
    await settled();
    expect(client.correlationIds()).toEqual([2]);
    expect(shard.end).toBe(1);
    shard.failures = [new StorageError('DISK_FULL', 'no room')];
    client.send(PRODUCE, 7, produceTo('t', { acks: 0 }));
    await settled();
    expect(client.closed).toBe('flushed');
  });

  it('never creates a topic, so a deleted one stays deleted', async () => {
    const { client } = await withTopic();
    await client.storage.deleteTopic('t');
    for (const name of ['t', 'new']) {
      expect(await client.call(PRODUCE, 7, produceTo(name))).toMatchObject(
        responseWith(ERRORS.UNKNOWN_TOPIC_OR_PARTITION),
      );
      expect(client.storage.topic(name)).toBeUndefined();
    }
  });

  it('waits for shard credit in order, without reading from the socket', async () => {
    const { client, shard } = await withTopic();
    let grantCredit = (): void => {};
    shard.credit = new Promise((resolve) => {
      grantCredit = resolve;
    });
    client.send(PRODUCE, 7, produceTo('t', { batch: makeBatch({ producerId: 9, baseSequence: 0 }) }));
    client.send(PRODUCE, 7, produceTo('t', { batch: makeBatch({ producerId: 9, baseSequence: 1 }) }));
    await settled();
    expect(shard.end).toBe(0);
    expect(client.reading).toBe(false);
    shard.credit = undefined;
    grantCredit();
    expect(await client.answer(PRODUCE, 7)).toMatchObject(responseWith(0, { baseOffset: 0 }));
    expect(await client.answer(PRODUCE, 7)).toMatchObject(responseWith(0, { baseOffset: 1 }));
    expect(client.reading).toBe(true);
  });

  it('stops waiting for credit when the client disconnects', async () => {
    const { client, shard } = await withTopic();
    shard.credit = new Promise(() => {});
    client.send(PRODUCE, 7, produceTo('t'));
    await settled();
    client.connection.close('client');
    await settled();
    expect(client.services.memory.used).toBe(0);
  });

  it.each([
    ['an unknown partition', produceTo('t', { index: 2 }), 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['a negative partition', produceTo('t', { index: -1 }), 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['acks 2', produceTo('t', { acks: 2 }), 'INVALID_REQUIRED_ACKS'],
    [
      'a transactional batch without an id',
      produceTo('t', { batch: makeBatch({ attributes: 0x10 }) }),
      'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
    ],
    ['a control batch', produceTo('t', { batch: makeBatch({ attributes: 0x20 }) }), 'INVALID_RECORD'],
    ['an unknown codec', produceTo('t', { batch: makeBatch({ attributes: 7 }) }), 'INVALID_RECORD'],
    ['no batch', produceTo('t', { batch: Buffer.alloc(0) }), 'INVALID_RECORD'],
    ['two batches', produceTo('t', { batch: Buffer.concat([makeBatch(), makeBatch()]) }), 'INVALID_RECORD'],
    ['half a header', produceTo('t', { batch: makeBatch().subarray(0, 40) }), 'INVALID_RECORD'],
    ['half a batch', produceTo('t', { batch: makeBatch().subarray(0, 70) }), 'INVALID_RECORD'],
    ['a wrong CRC', produceTo('t', { batch: corruptByte(makeBatch(), 70) }), 'CORRUPT_MESSAGE'],
    ['message format 1', produceTo('t', { batch: corruptByte(makeBatch(), 16, 1) }), 'INVALID_RECORD'],
    ['message format 3', produceTo('t', { batch: corruptByte(makeBatch(), 16, 3) }), 'CORRUPT_MESSAGE'],
    ['a non-zero base offset', produceTo('t', { batch: corruptByte(makeBatch(), 7, 1) }), 'INVALID_RECORD'],
    ['an invalid topic name', produceTo('no/name'), 'UNKNOWN_TOPIC_OR_PARTITION'],
  ] as const)('refuses %s', async (_, request, error) => {
    const { client, shard } = await withTopic();
    const answer = await client.call(PRODUCE, 8, request);
    expect(answer).toMatchObject({
      responses: [{ partitionResponses: [{ errorCode: ERRORS[error], baseOffset: -1 }] }],
    });
    expect(shard.end).toBe(0);
  });

  it('distinguishes a malformed batch from one corrupted in transit', async () => {
    const { client, shard } = await withTopic();
    const refuse = async (batch: Buffer) => {
      shard.failures = [new StorageError('BATCH_INVALID', 'something is wrong with it')];
      return client.call(PRODUCE, 8, produceTo('t', { batch }));
    };
    expect(await refuse(makeBatch())).toMatchObject(responseWith(ERRORS.INVALID_RECORD));
    expect(await refuse(corruptByte(makeBatch(), 70))).toMatchObject(responseWith(ERRORS.CORRUPT_MESSAGE));
  });

  it('reports the indexes of the keyless records that a compacted topic refuses', async () => {
    const { client, shard } = await withTopic();
    shard.failures = [new StorageError('KEY_MISSING', 'record 1 of the batch has no key')];
    const records = ['a', null, 'b', null].map((key) => ({
      timestamp: 0,
      value: null,
      key: key === null ? null : Buffer.from(key),
    }));
    const batch = Buffer.from(encodeBatch(records));
    expect(await client.call(PRODUCE, 8, produceTo('t', { batch }))).toMatchObject(
      responseWith(ERRORS.INVALID_RECORD, { recordErrors: [{ batchIndex: 1 }, { batchIndex: 3 }] }),
    );
  });

  it('refuses the old message formats as Kafka does, and zstd before version 7', async () => {
    const { client } = await withTopic();
    expect(await client.call(PRODUCE, 2, produceTo('t'))).toMatchObject(
      responseWith(ERRORS.UNSUPPORTED_FOR_MESSAGE_FORMAT),
    );
    const zstd = Buffer.from(encodeBatch([{ timestamp: 1, key: null, value: null }], { codec: 'zstd' }));
    expect(await client.call(PRODUCE, 6, produceTo('t', { batch: zstd }))).toMatchObject(
      responseWith(ERRORS.UNSUPPORTED_COMPRESSION_TYPE),
    );
    expect(await client.call(PRODUCE, 7, produceTo('t', { batch: zstd }))).toMatchObject(responseWith(0));
  });

  it('checks write permission, and refuses writes to internal topics', async () => {
    const { client } = await withTopic({ authorize: (_: object, operation: string) => operation !== 'write' });
    expect(await client.call(PRODUCE, 8, produceTo('t'))).toMatchObject(
      responseWith(ERRORS.TOPIC_AUTHORIZATION_FAILED),
    );
    expect(await client.call(PRODUCE, 8, produceTo('not-there'))).toMatchObject(
      responseWith(ERRORS.TOPIC_AUTHORIZATION_FAILED),
    );
    const other = await withTopic();
    await other.client.storage.createTopic('__groups');
    expect(await other.client.call(PRODUCE, 8, produceTo('__groups'))).toMatchObject(
      responseWith(ERRORS.INVALID_TOPIC_EXCEPTION),
    );
  });

  it('reports a moved owner and a node that is down', async () => {
    const { client, shard } = await withTopic();
    shard.owner = 7;
    expect(await client.call(PRODUCE, 10, produceTo('t'))).toMatchObject(responseWith(ERRORS.NOT_LEADER_OR_FOLLOWER));
    shard.unavailable = new StorageError('NODE_DOWN', 'node 7 is down');
    expect(await client.call(PRODUCE, 10, produceTo('t'))).toMatchObject(
      responseWith(ERRORS.LEADER_NOT_AVAILABLE, { errorMessage: 'NODE_DOWN: node 7 is down' }),
    );
  });
});

function corruptByte(batch: Buffer, at: number, byte?: number): Buffer {
  batch[at] = byte ?? (batch[at] ?? 0) ^ 0xff;
  return batch;
}
