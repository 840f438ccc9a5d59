import type { MetaQuorum, MetaQuorumMember } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { clusterBrokers } from '../api/cluster-brokers.ts';
import { ERRORS } from '../error-codes.ts';
import { describeQuorumSchema } from '../schema/describe-quorum.ts';
import { ZERO_UUID } from '../wire/uuid.ts';

/** Clients name the quorum by KRaft's log, which is partition 0 of this topic. */
const METADATA_TOPIC = '__cluster_metadata';
const UNKNOWN = -1;

/** Describes Meta's Raft group as KRaft would: a term is an epoch, and the commit index is the high watermark. */
export const describeQuorum: Api = defineApi(describeQuorumSchema, async ({ topics }, context) => {
  const { services, principal } = context;
  const refuse = (errorCode: number, message: string) => {
    services.metrics.error(errorCode);
    return { errorCode, errorMessage: message, topics: [], nodes: [] };
  };
  if (!services.authorizer.authorize(principal, 'describe', { type: 'cluster' }))
    return refuse(ERRORS.CLUSTER_AUTHORIZATION_FAILED, `${principal.name} may not describe the cluster`);
  const [topic] = topics;
  const isMetadataLog = topic?.topicName === METADATA_TOPIC && topic.partitions[0]?.partitionIndex === 0;
  if (!isMetadataLog || topics.length > 1 || topic.partitions.length > 1)
    return refuse(ERRORS.UNKNOWN_TOPIC_OR_PARTITION, `only partition 0 of ${METADATA_TOPIC} has a quorum`);
  if (services.quorum === undefined)
    return refuse(ERRORS.UNSUPPORTED_VERSION, 'the metadata is in an external store: ask that store for its quorum');
  let quorum: MetaQuorum;
  try {
    quorum = await services.quorum();
  } catch (error) {
    return refuse(ERRORS.NOT_LEADER_OR_FOLLOWER, errorMessage(error));
  }
  return {
    errorCode: ERRORS.NONE,
    errorMessage: null,
    topics: [{ topicName: METADATA_TOPIC, partitions: [describeLog(quorum, context)] }],
    nodes: quorum.members.flatMap(({ id, address }) =>
      address === undefined ? [] : { nodeId: id, listeners: [{ name: 'META', ...address }] },
    ),
  };
});

function describeLog({ leader, term, commit, members }: MetaQuorum, context: RequestContext) {
  const now = context.services.clock.wall();
  // Meta knows whether a member has responded recently, but not when
  const replicaState = ({ id, replicated = UNKNOWN, isActive = false }: MetaQuorumMember) => ({
    replicaId: id,
    replicaDirectoryId: ZERO_UUID,
    logEndOffset: replicated,
    lastFetchTimestamp: isActive ? now : UNKNOWN,
    lastCaughtUpTimestamp: isActive && replicated >= commit ? now : UNKNOWN,
  });
  const withoutLog = clusterBrokers(context)
    .filter(({ nodeId }) => !members.some(({ id }) => id === nodeId))
    .map(({ nodeId }) => ({ id: nodeId, isVoter: false }));
  return {
    partitionIndex: 0,
    errorCode: ERRORS.NONE,
    errorMessage: null,
    leaderId: leader,
    leaderEpoch: term,
    highWatermark: commit,
    currentVoters: members.filter(({ isVoter }) => isVoter).map(replicaState),
    observers: [...members.filter(({ isVoter }) => !isVoter), ...withoutLog].map(replicaState),
  };
}
