/** The APIs that the player uses, each in one version, with the broker's own message tables. */

import * as addOffsetsToTxn from '../../../brokers/kafka/src/schema/add-offsets-to-txn.ts';
import * as addPartitionsToTxn from '../../../brokers/kafka/src/schema/add-partitions-to-txn.ts';
import * as consumerDescribe from '../../../brokers/kafka/src/schema/consumer-group-describe.ts';
import * as consumerHeartbeat from '../../../brokers/kafka/src/schema/consumer-group-heartbeat.ts';
import * as createPartitions from '../../../brokers/kafka/src/schema/create-partitions.ts';
import * as createTopics from '../../../brokers/kafka/src/schema/create-topics.ts';
import * as deleteGroups from '../../../brokers/kafka/src/schema/delete-groups.ts';
import * as deleteRecords from '../../../brokers/kafka/src/schema/delete-records.ts';
import * as deleteTopics from '../../../brokers/kafka/src/schema/delete-topics.ts';
import * as describeConfigs from '../../../brokers/kafka/src/schema/describe-configs.ts';
import * as describeGroups from '../../../brokers/kafka/src/schema/describe-groups.ts';
import * as describeProducers from '../../../brokers/kafka/src/schema/describe-producers.ts';
import * as describeTransactions from '../../../brokers/kafka/src/schema/describe-transactions.ts';
import * as endTxn from '../../../brokers/kafka/src/schema/end-txn.ts';
import * as fetch from '../../../brokers/kafka/src/schema/fetch.ts';
import * as findCoordinator from '../../../brokers/kafka/src/schema/find-coordinator.ts';
import * as heartbeat from '../../../brokers/kafka/src/schema/heartbeat.ts';
import * as incrementalAlterConfigs from '../../../brokers/kafka/src/schema/incremental-alter-configs.ts';
import * as initProducerId from '../../../brokers/kafka/src/schema/init-producer-id.ts';
import * as joinGroup from '../../../brokers/kafka/src/schema/join-group.ts';
import * as leaveGroup from '../../../brokers/kafka/src/schema/leave-group.ts';
import * as listGroups from '../../../brokers/kafka/src/schema/list-groups.ts';
import * as listOffsets from '../../../brokers/kafka/src/schema/list-offsets.ts';
import * as metadata from '../../../brokers/kafka/src/schema/metadata.ts';
import * as offsetCommit from '../../../brokers/kafka/src/schema/offset-commit.ts';
import * as offsetDelete from '../../../brokers/kafka/src/schema/offset-delete.ts';
import * as offsetFetch from '../../../brokers/kafka/src/schema/offset-fetch.ts';
import * as offsetForLeaderEpoch from '../../../brokers/kafka/src/schema/offset-for-leader-epoch.ts';
import * as produce from '../../../brokers/kafka/src/schema/produce.ts';
import * as syncGroup from '../../../brokers/kafka/src/schema/sync-group.ts';
import type { MessageTable } from '../../../brokers/kafka/src/schema/table.ts';
import * as txnOffsetCommit from '../../../brokers/kafka/src/schema/txn-offset-commit.ts';

export interface Api<Request extends MessageTable, Response extends MessageTable> {
  readonly key: number;
  readonly version: number;
  readonly request: Request;
  readonly response: Response;
}

export const Produce = api(0, 9, produce.produceRequest, produce.produceResponse);
export const Fetch = api(1, 12, fetch.fetchRequest, fetch.fetchResponse);
export const ListOffsets = api(2, 9, listOffsets.listOffsetsRequest, listOffsets.listOffsetsResponse);
export const Metadata = api(3, 12, metadata.metadataRequest, metadata.metadataResponse);
export const OffsetCommit = api(8, 8, offsetCommit.offsetCommitRequest, offsetCommit.offsetCommitResponse);
export const OffsetFetch = api(9, 7, offsetFetch.offsetFetchRequest, offsetFetch.offsetFetchResponse);
export const FindCoordinator = api(
  10,
  3,
  findCoordinator.findCoordinatorRequest,
  findCoordinator.findCoordinatorResponse,
);
export const JoinGroup = api(11, 9, joinGroup.joinGroupRequest, joinGroup.joinGroupResponse);
export const Heartbeat = api(12, 4, heartbeat.heartbeatRequest, heartbeat.heartbeatResponse);
export const LeaveGroup = api(13, 5, leaveGroup.leaveGroupRequest, leaveGroup.leaveGroupResponse);
export const SyncGroup = api(14, 5, syncGroup.syncGroupRequest, syncGroup.syncGroupResponse);
export const DescribeGroups = api(15, 6, describeGroups.describeGroupsRequest, describeGroups.describeGroupsResponse);
export const ListGroups = api(16, 5, listGroups.listGroupsRequest, listGroups.listGroupsResponse);
export const CreateTopics = api(19, 7, createTopics.createTopicsRequest, createTopics.createTopicsResponse);
export const DeleteTopics = api(20, 5, deleteTopics.deleteTopicsRequest, deleteTopics.deleteTopicsResponse);
export const DeleteRecords = api(21, 2, deleteRecords.deleteRecordsRequest, deleteRecords.deleteRecordsResponse);
export const InitProducerId = api(22, 4, initProducerId.initProducerIdRequest, initProducerId.initProducerIdResponse);
export const OffsetForLeaderEpoch = api(
  23,
  4,
  offsetForLeaderEpoch.offsetForLeaderEpochRequest,
  offsetForLeaderEpoch.offsetForLeaderEpochResponse,
);
export const AddPartitionsToTxn = api(
  24,
  3,
  addPartitionsToTxn.addPartitionsToTxnRequest,
  addPartitionsToTxn.addPartitionsToTxnResponse,
);
export const AddOffsetsToTxn = api(
  25,
  3,
  addOffsetsToTxn.addOffsetsToTxnRequest,
  addOffsetsToTxn.addOffsetsToTxnResponse,
);
export const EndTxn = api(26, 3, endTxn.endTxnRequest, endTxn.endTxnResponse);
export const TxnOffsetCommit = api(
  28,
  3,
  txnOffsetCommit.txnOffsetCommitRequest,
  txnOffsetCommit.txnOffsetCommitResponse,
);
export const DescribeConfigs = api(
  32,
  4,
  describeConfigs.describeConfigsRequest,
  describeConfigs.describeConfigsResponse,
);
export const CreatePartitions = api(
  37,
  3,
  createPartitions.createPartitionsRequest,
  createPartitions.createPartitionsResponse,
);
export const DeleteGroups = api(42, 2, deleteGroups.deleteGroupsRequest, deleteGroups.deleteGroupsResponse);
export const IncrementalAlterConfigs = api(
  44,
  1,
  incrementalAlterConfigs.incrementalAlterConfigsRequest,
  incrementalAlterConfigs.incrementalAlterConfigsResponse,
);
export const OffsetDelete = api(47, 0, offsetDelete.offsetDeleteRequest, offsetDelete.offsetDeleteResponse);
export const DescribeProducers = api(
  61,
  0,
  describeProducers.describeProducersRequest,
  describeProducers.describeProducersResponse,
);
export const DescribeTransactions = api(
  65,
  0,
  describeTransactions.describeTransactionsRequest,
  describeTransactions.describeTransactionsResponse,
);
export const ConsumerGroupHeartbeat = api(
  68,
  1,
  consumerHeartbeat.consumerGroupHeartbeatRequest,
  consumerHeartbeat.consumerGroupHeartbeatResponse,
);
export const ConsumerGroupDescribe = api(
  69,
  1,
  consumerDescribe.consumerGroupDescribeRequest,
  consumerDescribe.consumerGroupDescribeResponse,
);

function api<Request extends MessageTable, Response extends MessageTable>(
  key: number,
  version: number,
  request: Request,
  response: Response,
): Api<Request, Response> {
  return { key, version, request, response };
}
