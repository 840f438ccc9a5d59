import { Semaphore } from '@robustmq/core/internal/runtime';
import { expect, onTestFinished } from 'vitest';
import { decodeResponse } from '../support/core-client.ts';
import { RawClient } from '../support/raw-client.ts';

/** Commits and reads positions over the wire, by default in partition 0 of the topic `t`. */
export async function clientOf({ port }) {
  const raw = await RawClient.connect(port);
  onTestFinished(() => raw.close());
  const turns = new Semaphore(1);
  const call = (key, version, message) =>
    turns.run(async () => {
      raw.send(key, version, message);
      return decodeResponse(await raw.frame(), key, version);
    });
  const commit = async (groupId, committedOffset, { name = 't', partitionIndex = 0, ...member } = {}) => {
    const partitions = [{ partitionIndex, committedOffset, committedLeaderEpoch: 9, committedMetadata: 'note' }];
    await expect
      .poll(() => call(8, 8, { groupId, ...member, topics: [{ name, partitions }] }))
      .toMatchObject({ topics: [{ partitions: [{ errorCode: 0 }] }] });
  };
  const position = async (groupId) => (await call(9, 7, { groupId, topics: null })).topics[0]?.partitions[0];
  const all = async (groupId) => {
    const { topics } = await call(9, 7, { groupId, topics: null });
    return topics
      .flatMap(({ name, partitions }) =>
        partitions.map((one) => `${name}/${one.partitionIndex} ${one.committedOffset}`),
      )
      .sort();
  };
  return { all, call, commit, position, offset: async (group) => (await position(group))?.committedOffset };
}
