import { ERRORS } from '../../../brokers/kafka/src/error-codes.ts';
import { oneRecord } from './batches.ts';
import type { RawBrokerClient } from './raw-broker-client.ts';
import type { Member, Message, Prepared } from './wrong-request.ts';

const NO_ID = '00000000-0000-0000-0000-000000000000';
/** These timeouts are longer than the test run, because no member sends heartbeats. */
const SESSION = { sessionTimeoutMs: 600_000, rebalanceTimeoutMs: 600_000 };

/** Creates, in a new broker, the topics, groups and producers that the requests in table.ts rely on. */
export async function prepare(broker: RawBrokerClient, internalTopic: string): Promise<Prepared> {
  const topics = [
    topic('known', 2),
    topic('compacted', 1, { 'cleanup.policy': 'compact' }),
    topic('trimmed', 1),
    topic('dotted.name', 1),
    topic('grown', 1),
    topic('altered', 1),
  ];
  const created = await broker.ask('CreateTopics', 7, { topics, timeoutMs: 20_000, validateOnly: false });
  const topicId = String((created.topics as Message[]).find(({ name }) => name === 'known')?.topicId);
  for (let i = 0; i < 3; i++) await write(broker, 'known', 0, oneRecord());
  await write(broker, 'trimmed', 0, oneRecord());
  await broker.ask('DeleteRecords', 2, {
    topics: [{ name: 'trimmed', partitions: [{ partitionIndex: 0, offset: 1 }] }],
    timeoutMs: 10_000,
  });
  const producer = await retryUntilOk(broker, 'InitProducerId', 4, {
    transactionalId: null,
    transactionTimeoutMs: 1000,
  });
  const producerId = Number(producer.producerId);
  await write(broker, 'known', 1, oneRecord({ producer: { id: producerId, epoch: 0, sequence: 0 } }));

  // creates the internal topics
  await retryUntilOk(broker, 'FindCoordinator', 4, { keyType: 0, coordinatorKeys: ['committed'] });
  await retryUntilOk(broker, 'FindCoordinator', 4, { keyType: 1, coordinatorKeys: ['tx'] });
  for (const groupId of ['committed', 'deleted']) await commit(broker, groupId);
  await joinAlone(broker, 'workers', { protocolType: 'connect' });
  const stable = await joinAlone(broker, 'stable');
  const fixed = await joinAlone(broker, 'static', { groupInstanceId: 'one' });
  const rebalancing = await joinAlone(broker, 'rebalancing');
  await broker.sendWithoutWaiting('JoinGroup', 3, joinRequest('rebalancing'));
  const open = await retryUntilOk(broker, 'InitProducerId', 4, {
    transactionalId: 'open',
    transactionTimeoutMs: 600_000,
  });
  return {
    transactionalProducerId: Number(open.producerId),
    topicId,
    internalTopic,
    producerId,
    stable,
    fixed,
    rebalancing,
  };
}

function topic(name: string, numPartitions: number, configs: Record<string, string> = {}): Message {
  return {
    name,
    numPartitions,
    replicationFactor: 1,
    assignments: [],
    configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
  };
}

/** Produces a batch, retrying until the broker knows the topic. */
async function write(broker: RawBrokerClient, name: string, index: number, batch: Buffer): Promise<void> {
  const topicData = [{ name, topicId: NO_ID, partitionData: [{ index, records: [batch] }] }];
  await retryUntilOk(broker, 'Produce', 9, { transactionalId: null, acks: -1, timeoutMs: 5000, topicData });
}

async function commit(broker: RawBrokerClient, groupId: string): Promise<void> {
  const partitions = [{ partitionIndex: 0, committedOffset: 1, committedMetadata: '' }];
  await retryUntilOk(broker, 'OffsetCommit', 8, { groupId, memberId: '', topics: [{ name: 'known', partitions }] });
}

async function joinAlone(broker: RawBrokerClient, groupId: string, rest: Message = {}): Promise<Member> {
  const joined = await retryUntilOk(broker, 'JoinGroup', 5, joinRequest(groupId, rest), ERRORS.MEMBER_ID_REQUIRED);
  const memberId = String(joined.memberId);
  const member =
    joined.errorCode === 0
      ? joined
      : await retryUntilOk(broker, 'JoinGroup', 5, joinRequest(groupId, { ...rest, memberId }));
  const generationId = Number(member.generationId);
  const assignments = [{ memberId, assignment: Buffer.alloc(0) }];
  await retryUntilOk(broker, 'SyncGroup', 3, { groupId, generationId, memberId, assignments });
  return { memberId, generationId };
}

/** Builds the JoinGroup request of a consumer of the topic `known`. */
function joinRequest(groupId: string, rest: Message = {}): Message {
  // The encoded subscription: version 0, one topic, no user data.
  const metadata = Buffer.from('\0\0\0\0\0\x01\0\x05known\0\0\0\0', 'latin1');
  return {
    groupId,
    ...SESSION,
    memberId: '',
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata }],
    ...rest,
  };
}

/** Retries while the broker returns an error, because it may not be ready yet. */
async function retryUntilOk(
  broker: RawBrokerClient,
  api: string,
  version: number,
  request: Message,
  accepted = 0,
): Promise<Message> {
  for (let attempt = 0; ; attempt++) {
    const answer = await broker.ask(api, version, request);
    const codes = JSON.stringify(answer).match(/(?<="errorCode":)-?\d+/g) ?? [];
    if (codes.every((code) => code === '0' || Number(code) === accepted)) return answer;
    if (attempt === 300) throw new Error(`${api} to port ${broker.port} still fails: ${JSON.stringify(answer)}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}
