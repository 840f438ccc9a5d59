import { alterClientQuotas } from '../access/alter-client-quotas.ts';
import { alterUserScramCredentials } from '../access/alter-user-scram-credentials.ts';
import { createAcls } from '../access/create-acls.ts';
import { deleteAcls } from '../access/delete-acls.ts';
import { describeAcls } from '../access/describe-acls.ts';
import { describeClientQuotas } from '../access/describe-client-quotas.ts';
import { describeUserScramCredentials } from '../access/describe-user-scram-credentials.ts';
import { saslAuthenticate } from '../access/sasl-authenticate.ts';
import { saslHandshake } from '../access/sasl-handshake.ts';
import { alterConfigs } from '../admin/alter-configs.ts';
import { alterPartitionReassignments } from '../admin/alter-partition-reassignments.ts';
import { createPartitions } from '../admin/create-partitions.ts';
import { createTopics } from '../admin/create-topics.ts';
import { deleteRecords } from '../admin/delete-records.ts';
import { deleteTopics } from '../admin/delete-topics.ts';
import { describeCluster } from '../admin/describe-cluster.ts';
import { describeConfigs } from '../admin/describe-configs.ts';
import { describeLogDirs } from '../admin/describe-log-dirs.ts';
import { describeQuorum } from '../admin/describe-quorum.ts';
import { describeTopicPartitions } from '../admin/describe-topic-partitions.ts';
import { electLeaders } from '../admin/elect-leaders.ts';
import { findCoordinator } from '../admin/find-coordinator.ts';
import { incrementalAlterConfigs } from '../admin/incremental-alter-configs.ts';
import { listConfigResources } from '../admin/list-config-resources.ts';
import { listPartitionReassignments } from '../admin/list-partition-reassignments.ts';
import { metadata } from '../admin/metadata.ts';
import { fetch } from '../fetch/fetch.ts';
import { listOffsets } from '../fetch/list-offsets.ts';
import { offsetForLeaderEpoch } from '../fetch/offset-for-leader-epoch.ts';
import { consumerGroupDescribe } from '../groups/consumer/consumer-group-describe.ts';
import { consumerGroupHeartbeat } from '../groups/consumer/consumer-group-heartbeat.ts';
import { deleteGroups } from '../groups/delete-groups.ts';
import { describeGroups } from '../groups/describe-groups.ts';
import { heartbeat } from '../groups/heartbeat.ts';
import { joinGroup } from '../groups/join-group.ts';
import { leaveGroup } from '../groups/leave-group.ts';
import { listGroups } from '../groups/list-groups.ts';
import { offsetCommit } from '../groups/offset-commit.ts';
import { offsetDelete } from '../groups/offset-delete.ts';
import { offsetFetch } from '../groups/offset-fetch.ts';
import { syncGroup } from '../groups/sync-group.ts';
import { produce } from '../produce/produce.ts';
import { versionRange } from '../schema/table.ts';
import { shareAcknowledge } from '../share/share-acknowledge.ts';
import { shareFetch } from '../share/share-fetch.ts';
import { shareGroupDescribe } from '../share/share-group-describe.ts';
import { shareGroupHeartbeat } from '../share/share-group-heartbeat.ts';
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  describeShareGroupOffsets,
} from '../share/share-group-offsets.ts';
import { addOffsetsToTxn } from '../transactions/add-offsets-to-txn.ts';
import { addPartitionsToTxn } from '../transactions/add-partitions-to-txn.ts';
import { describeProducers } from '../transactions/describe-producers.ts';
import { describeTransactions } from '../transactions/describe-transactions.ts';
import { endTxn } from '../transactions/end-txn.ts';
import { initProducerId } from '../transactions/init-producer-id.ts';
import { listTransactions } from '../transactions/list-transactions.ts';
import { txnOffsetCommit } from '../transactions/txn-offset-commit.ts';
import { writeTxnMarkers } from '../transactions/write-txn-markers.ts';
import type { Api } from './api.ts';
import { apiVersions } from './api-versions.ts';
import { unsupportedApis } from './unsupported-apis.ts';

export interface ApiEntry {
  readonly api: Api;
  readonly min: number;
  readonly max: number;
}

/** The APIs that get a response, by API key, in ascending order. */
export type ApiRegistry = ReadonlyMap<number, ApiEntry>;

export const apis: ApiRegistry = register([
  produce,
  fetch,
  listOffsets,
  metadata,
  offsetCommit,
  offsetFetch,
  findCoordinator,
  joinGroup,
  heartbeat,
  leaveGroup,
  syncGroup,
  describeGroups,
  listGroups,
  deleteGroups,
  offsetDelete,
  consumerGroupHeartbeat,
  consumerGroupDescribe,
  saslHandshake,
  apiVersions,
  createTopics,
  deleteTopics,
  initProducerId,
  offsetForLeaderEpoch,
  describeConfigs,
  alterConfigs,
  incrementalAlterConfigs,
  describeLogDirs,
  describeAcls,
  createAcls,
  deleteAcls,
  saslAuthenticate,
  describeClientQuotas,
  alterClientQuotas,
  describeUserScramCredentials,
  alterUserScramCredentials,
  createPartitions,
  deleteRecords,
  describeCluster,
  describeQuorum,
  describeTopicPartitions,
  listConfigResources,
  electLeaders,
  alterPartitionReassignments,
  listPartitionReassignments,
  addPartitionsToTxn,
  addOffsetsToTxn,
  endTxn,
  txnOffsetCommit,
  listTransactions,
  describeTransactions,
  describeProducers,
  writeTxnMarkers,
  shareGroupHeartbeat,
  shareGroupDescribe,
  shareFetch,
  shareAcknowledge,
  describeShareGroupOffsets,
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  ...unsupportedApis,
]);

function register(list: readonly Api[]): ApiRegistry {
  return new Map(
    list
      .toSorted((a, b) => a.key - b.key)
      .map((api) => {
        const { min, max } = versionRange(api.request.versions);
        return [api.key, { api, min, max }];
      }),
  );
}
