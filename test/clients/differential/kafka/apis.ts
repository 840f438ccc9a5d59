/** The APIs that the player uses, each in one version, with the broker's own message tables. */

import { addOffsetsToTxnSchema } from '../../../../brokers/kafka/src/schema/add-offsets-to-txn.ts';
import { addPartitionsToTxnSchema } from '../../../../brokers/kafka/src/schema/add-partitions-to-txn.ts';
import { consumerGroupDescribeSchema } from '../../../../brokers/kafka/src/schema/consumer-group-describe.ts';
import { consumerGroupHeartbeatSchema } from '../../../../brokers/kafka/src/schema/consumer-group-heartbeat.ts';
import { createPartitionsSchema } from '../../../../brokers/kafka/src/schema/create-partitions.ts';
import { createTopicsSchema } from '../../../../brokers/kafka/src/schema/create-topics.ts';
import { deleteGroupsSchema } from '../../../../brokers/kafka/src/schema/delete-groups.ts';
import { deleteRecordsSchema } from '../../../../brokers/kafka/src/schema/delete-records.ts';
import { deleteTopicsSchema } from '../../../../brokers/kafka/src/schema/delete-topics.ts';
import { describeConfigsSchema } from '../../../../brokers/kafka/src/schema/describe-configs.ts';
import { describeGroupsSchema } from '../../../../brokers/kafka/src/schema/describe-groups.ts';
import { describeProducersSchema } from '../../../../brokers/kafka/src/schema/describe-producers.ts';
import { describeTransactionsSchema } from '../../../../brokers/kafka/src/schema/describe-transactions.ts';
import { endTxnSchema } from '../../../../brokers/kafka/src/schema/end-txn.ts';
import { fetchSchema } from '../../../../brokers/kafka/src/schema/fetch.ts';
import { findCoordinatorSchema } from '../../../../brokers/kafka/src/schema/find-coordinator.ts';
import { heartbeatSchema } from '../../../../brokers/kafka/src/schema/heartbeat.ts';
import { incrementalAlterConfigsSchema } from '../../../../brokers/kafka/src/schema/incremental-alter-configs.ts';
import { initProducerIdSchema } from '../../../../brokers/kafka/src/schema/init-producer-id.ts';
import { joinGroupSchema } from '../../../../brokers/kafka/src/schema/join-group.ts';
import { leaveGroupSchema } from '../../../../brokers/kafka/src/schema/leave-group.ts';
import { listGroupsSchema } from '../../../../brokers/kafka/src/schema/list-groups.ts';
import { listOffsetsSchema } from '../../../../brokers/kafka/src/schema/list-offsets.ts';
import { metadataSchema } from '../../../../brokers/kafka/src/schema/metadata.ts';
import { offsetCommitSchema } from '../../../../brokers/kafka/src/schema/offset-commit.ts';
import { offsetDeleteSchema } from '../../../../brokers/kafka/src/schema/offset-delete.ts';
import { offsetFetchSchema } from '../../../../brokers/kafka/src/schema/offset-fetch.ts';
import { offsetForLeaderEpochSchema } from '../../../../brokers/kafka/src/schema/offset-for-leader-epoch.ts';
import { produceSchema } from '../../../../brokers/kafka/src/schema/produce.ts';
import { syncGroupSchema } from '../../../../brokers/kafka/src/schema/sync-group.ts';
import type { ApiSchema, Fields, MessageTable } from '../../../../brokers/kafka/src/schema/table.ts';
import { txnOffsetCommitSchema } from '../../../../brokers/kafka/src/schema/txn-offset-commit.ts';

export interface Api<Request extends MessageTable, Response extends MessageTable> {
  readonly key: number;
  readonly version: number;
  readonly request: Request;
  readonly response: Response;
}

export const Produce = api(produceSchema, 9);
export const Fetch = api(fetchSchema, 12);
export const ListOffsets = api(listOffsetsSchema, 9);
export const Metadata = api(metadataSchema, 12);
export const OffsetCommit = api(offsetCommitSchema, 8);
export const OffsetFetch = api(offsetFetchSchema, 7);
export const FindCoordinator = api(findCoordinatorSchema, 3);
export const JoinGroup = api(joinGroupSchema, 9);
export const Heartbeat = api(heartbeatSchema, 4);
export const LeaveGroup = api(leaveGroupSchema, 5);
export const SyncGroup = api(syncGroupSchema, 5);
export const DescribeGroups = api(describeGroupsSchema, 6);
export const ListGroups = api(listGroupsSchema, 5);
export const CreateTopics = api(createTopicsSchema, 7);
export const DeleteTopics = api(deleteTopicsSchema, 5);
export const DeleteRecords = api(deleteRecordsSchema, 2);
export const InitProducerId = api(initProducerIdSchema, 4);
export const OffsetForLeaderEpoch = api(offsetForLeaderEpochSchema, 4);
export const AddPartitionsToTxn = api(addPartitionsToTxnSchema, 3);
export const AddOffsetsToTxn = api(addOffsetsToTxnSchema, 3);
export const EndTxn = api(endTxnSchema, 3);
export const TxnOffsetCommit = api(txnOffsetCommitSchema, 3);
export const DescribeConfigs = api(describeConfigsSchema, 4);
export const CreatePartitions = api(createPartitionsSchema, 3);
export const DeleteGroups = api(deleteGroupsSchema, 2);
export const IncrementalAlterConfigs = api(incrementalAlterConfigsSchema, 1);
export const OffsetDelete = api(offsetDeleteSchema, 0);
export const DescribeProducers = api(describeProducersSchema, 0);
export const DescribeTransactions = api(describeTransactionsSchema, 0);
export const ConsumerGroupHeartbeat = api(consumerGroupHeartbeatSchema, 1);
export const ConsumerGroupDescribe = api(consumerGroupDescribeSchema, 1);

type TableOf<F extends Fields> = Omit<MessageTable, 'fields'> & { readonly fields: F };

function api<Schema extends ApiSchema>(
  { key, versions, flexible, request, response }: Schema,
  version: number,
): Api<TableOf<Schema['request']>, TableOf<Schema['response']>> {
  return {
    key,
    version,
    request: { versions, flexible, fields: request },
    response: { versions, flexible, fields: response },
  };
}
