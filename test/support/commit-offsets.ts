import { connectKafka } from '../clients/access/kafka-client.ts';

/** Commits an offset in shard 0 of a topic for each group, which creates groups without members. */
export async function commitOffsets(port: number, topic: string, offsets: Record<string, number>): Promise<void> {
  const client = await connectKafka({ kafka: port });
  try {
    await client.call('FindCoordinator', { coordinatorKeys: ['any'] });
    const commits = Object.entries(offsets).map(([groupId, committedOffset]) => {
      const topics = [{ name: topic, partitions: [{ partitionIndex: 0, committedOffset }] }];
      return client.call('OffsetCommit', { groupId, generationIdOrMemberEpoch: -1, topics });
    });
    await Promise.all(commits);
  } finally {
    client.close();
  }
}
