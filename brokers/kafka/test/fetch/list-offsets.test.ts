import { describe, expect, it } from 'vitest';
import { ERRORS } from '../../src/error-codes.ts';
import { makeBatch } from '../support/batch.ts';
import { CoreClient } from '../support/core-client.ts';

const LIST_OFFSETS = 2;

describe('ListOffsets', () => {
  async function offsets(timestamp: number, times: readonly number[] = [1000, 5000, 3000], version = 9) {
    const client = new CoreClient();
    const topic = await client.storage.createTopic('t');
    for (const time of times) await client.storage.shard(topic, 0).append([makeBatch({ timestamp: time })]);
    const partitions = [{ partitionIndex: 0, timestamp }];
    const answer = await client.call(LIST_OFFSETS, version, { replicaId: -1, topics: [{ name: 't', partitions }] });
    return (answer as { topics: { partitions: object[] }[] }).topics[0]?.partitions[0];
  }

  it('finds the end, the start, and the first record at or after a time', async () => {
    expect(await offsets(-1)).toMatchObject({ errorCode: 0, offset: 3, timestamp: -1, leaderEpoch: 5 });
    expect(await offsets(-2)).toMatchObject({ errorCode: 0, offset: 0 });
    expect(await offsets(-4)).toMatchObject({ errorCode: 0, offset: 0 });
    expect(await offsets(-5)).toMatchObject({ errorCode: 0, offset: -1 });
    expect(await offsets(2000)).toMatchObject({ errorCode: 0, offset: 1, timestamp: 5000 });
    expect(await offsets(6000)).toMatchObject({ errorCode: 0, offset: -1, timestamp: -1 });
  });

  it('answers version 0 with a list of offsets', async () => {
    const times = [1000, 5000, 3000];
    expect(await offsets(-1, times, 0)).toMatchObject({ errorCode: 0, oldStyleOffsets: [3] });
    expect(await offsets(-2, times, 0)).toMatchObject({ errorCode: 0, oldStyleOffsets: [0] });
    expect(await offsets(2000, times, 0)).toMatchObject({ errorCode: 0, oldStyleOffsets: [1] });
    expect(await offsets(6000, times, 0)).toMatchObject({ errorCode: 0, oldStyleOffsets: [] });
  });

  it('accepts each special timestamp only from the version that introduced it', async () => {
    const unsupported = { errorCode: ERRORS.UNSUPPORTED_VERSION };
    expect(await offsets(-9)).toMatchObject(unsupported);
    expect(await offsets(-3, [], 5)).toMatchObject(unsupported);
    expect(await offsets(-4, [], 7)).toMatchObject(unsupported);
  });

  it('finds the record with the largest timestamp', async () => {
    expect(await offsets(-3)).toMatchObject({ errorCode: 0, offset: 1, timestamp: 5000 });
    const now = 1_700_000_000_000;
    expect(await offsets(-3, [now, now + 86_400_000, now + 3])).toMatchObject({
      offset: 1,
      timestamp: now + 86_400_000,
    });
    expect(await offsets(-3, [])).toMatchObject({ errorCode: 0, offset: -1, timestamp: -1 });
  });

  it('finds nothing for the largest int64 timestamp, which some clients send', async () => {
    const client = new CoreClient();
    const topic = await client.storage.createTopic('t');
    await client.storage.shard(topic, 0).append([makeBatch()]);
    const partitions = [{ partitionIndex: 0, timestamp: Number.MAX_SAFE_INTEGER }];
    const frame = client.frame(LIST_OFFSETS, 1, { replicaId: -1, topics: [{ name: 't', partitions }] });
    frame.writeBigInt64BE(2n ** 63n - 1n, frame.length - 8);
    client.connection.receive(frame);
    expect(await client.answer(LIST_OFFSETS, 1)).toMatchObject({
      topics: [{ partitions: [{ errorCode: 0, offset: -1, timestamp: -1 }] }],
    });
  });
});
