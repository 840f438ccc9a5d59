import { RobustError, StorageError } from '@robustmq/core';
import { STORAGE_CODES } from '@robustmq/core/internal/runtime';
import { expect, it, vi } from 'vitest';
import { ERRORS } from '../src/error-codes.ts';
import { CoreClient } from './support/core-client.ts';
import { fetchOne, produceTo } from './support/requests.ts';

const TRANSIENT_ERRORS = Object.keys(STORAGE_CODES)
  .map((code) => new StorageError(code, 'for now'))
  .filter(({ retryable }) => retryable);

async function withShard() {
  const client = new CoreClient();
  const shard = client.storage.shard(await client.storage.createTopic('t'), 0);
  const fetch = async (version) =>
    (await client.call(1, version, fetchOne('t', 0))).responses[0].partitions[0].errorCode;
  const produce = async (version) =>
    (await client.call(0, version, produceTo('t'))).responses[0].partitionResponses[0].errorCode;
  return { shard, fetch, produce };
}

it('Fetch maps every transient failure to a code that the Java consumer recovers from', async () => {
  const recoverableCodes = [
    ERRORS.NOT_LEADER_OR_FOLLOWER,
    ERRORS.KAFKA_STORAGE_ERROR,
    ERRORS.UNKNOWN_TOPIC_OR_PARTITION,
  ];
  expect(TRANSIENT_ERRORS.map(({ code }) => code)).toContain('STORE_UNAVAILABLE');
  for (const error of TRANSIENT_ERRORS) {
    const { shard, fetch } = await withShard();
    vi.spyOn(shard, 'read').mockRejectedValue(error);
    expect(recoverableCodes, error.code).toContain(await fetch(11));
    shard.unavailable = error;
    expect(recoverableCodes, error.code).toContain(await fetch(11));
  }
});

it('KAFKA_STORAGE_ERROR is returned only to versions that define it', async () => {
  const { shard, fetch, produce } = await withShard();
  shard.unavailable = new StorageError('IO_ERROR', 'the disk');
  const codes = [ERRORS.NOT_LEADER_OR_FOLLOWER, ERRORS.KAFKA_STORAGE_ERROR];
  expect([await fetch(5), await fetch(6)]).toEqual(codes);
  expect([await produce(3), await produce(4)]).toEqual(codes);
});

it('InitProducerId returns a retryable error while Meta is unavailable, and logs the cause', async () => {
  const client = new CoreClient();
  vi.spyOn(client.storage, 'allocateProducerId').mockRejectedValue(new StorageError('META_UNAVAILABLE', 'no leader'));
  const { errorCode } = await client.call(22, 4, { transactionalId: null, transactionTimeoutMs: 1 });
  expect(errorCode).toBe(ERRORS.COORDINATOR_LOAD_IN_PROGRESS);
  expect(client.log).toEqual([expect.stringMatching(/InitProducerId failed.*no leader/)]);
});

const { NONE, NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE, COORDINATOR_LOAD_IN_PROGRESS, REBALANCE_IN_PROGRESS } =
  ERRORS;

it.each([
  ['OffsetFetch', 9, [NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS]],
  ['JoinGroup', 11, [NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE, COORDINATOR_LOAD_IN_PROGRESS]],
  ['Heartbeat', 12, [NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE, NONE]],
  ['SyncGroup', 14, [NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE, REBALANCE_IN_PROGRESS]],
])('%s maps coordinator failures to a code that the Java consumer recovers from', async (_, key, recoverableCodes) => {
  const client = new CoreClient();
  const request = {
    groupId: 'g',
    memberId: 'm',
    generationId: 1,
    sessionTimeoutMs: 10_000,
    protocolType: 'consumer',
    topics: [{ name: 't', partitionIndexes: [0] }],
    protocols: [],
    assignments: [],
  };
  const coordinatorErrors = ['NOT_COORDINATOR', 'COORDINATOR_LOADING'].map((code) => new RobustError(code, 'for now'));
  for (const error of [...TRANSIENT_ERRORS, ...coordinatorErrors]) {
    vi.spyOn(client.services.groups, 'request').mockRejectedValue(error);
    expect(recoverableCodes, error.code).toContain((await client.call(key, 2, request)).errorCode);
  }
});
