import assert from 'node:assert/strict';
import { makeBatch } from '../support/batch.ts';
import type { CoreClient } from '../support/core-client.ts';
import { fetchOne, produceTo } from '../support/requests.ts';

const TOPIC = 'correct';
let uses = 0;

/** Creates a topic, produces a record and fetches it back. */
export async function useTopics(client: CoreClient<never>): Promise<void> {
  const topic = { name: TOPIC, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
  assert.partialDeepStrictEqual(await client.call(19, 4, { topics: [topic], timeoutMs: 5000 }), {
    topics: [{ name: TOPIC, errorCode: 0 }],
  });
  const batch = makeBatch();
  assert.partialDeepStrictEqual(await client.call(0, 9, produceTo(TOPIC, { batch })), {
    responses: [{ partitionResponses: [{ errorCode: 0, baseOffset: 0 }] }],
  });
  const fetched = await client.call(1, 11, fetchOne(TOPIC, 0));
  client.services.output.release(client.heldBytes);
  client.heldBytes = 0;
  assert.partialDeepStrictEqual(fetched, { responses: [{ partitions: [{ errorCode: 0, highWatermark: 1 }] }] });
}

/** Joins a new group, receives an assignment and commits. */
export async function useGroups(client: CoreClient<never>): Promise<void> {
  const groupId = `correct-${uses++}`;
  const protocols = [{ name: 'range', metadata: Buffer.alloc(4) }];
  const timeouts = { sessionTimeoutMs: 100, rebalanceTimeoutMs: 100 };
  const joined = await client.call(11, 3, { groupId, ...timeouts, memberId: '', protocolType: 'consumer', protocols });
  assert.partialDeepStrictEqual(joined, { errorCode: 0, generationId: 1 });
  const member = { groupId, generationId: 1, memberId: joined.memberId };
  const assignment = Buffer.from('part');
  const assignments = [{ memberId: joined.memberId, assignment }];
  assert.partialDeepStrictEqual(await client.call(14, 2, { ...member, assignments }), { errorCode: 0, assignment });
  const partitions = [{ partitionIndex: 0, committedOffset: 1, committedMetadata: null }];
  const commit = { ...member, generationIdOrMemberEpoch: 1, topics: [{ name: TOPIC, partitions }] };
  assert.partialDeepStrictEqual(await client.call(8, 7, commit), { topics: [{ partitions: [{ errorCode: 0 }] }] });
  const wanted = { groupId, topics: [{ name: TOPIC, partitionIndexes: [0] }] };
  assert.partialDeepStrictEqual(await client.call(9, 5, wanted), {
    topics: [{ partitions: [{ committedOffset: 1 }] }],
  });
  assert.partialDeepStrictEqual(await client.call(13, 2, member), { errorCode: 0 });
}
