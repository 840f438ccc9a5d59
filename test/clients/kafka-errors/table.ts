import { offsetCommit, offsetDelete, offsetFetch } from './table/committed-offsets.ts';
import { alterConfigs, describeConfigs, describeLogDirs, incrementalAlterConfigs } from './table/configs.ts';
import { fetch, listOffsets, offsetForLeaderEpoch } from './table/fetch.ts';
import {
  deleteGroups,
  describeGroups,
  heartbeat,
  joinGroup,
  leaveGroup,
  listGroups,
  syncGroup,
} from './table/groups.ts';
import { apiVersions, describeCluster, findCoordinator, initProducerId, metadata } from './table/metadata.ts';
import { produce } from './table/produce.ts';
import { createPartitions, createTopics, deleteRecords, deleteTopics } from './table/topics.ts';
import { transactions } from './table/transactions.ts';
import type { WrongRequest } from './wrong-request.ts';

/** All requests to compare, in the order they are sent: those that change state come after those that only read it. */
export const TABLE: readonly WrongRequest[] = [
  ...[apiVersions, describeCluster, metadata, findCoordinator, initProducerId],
  ...[produce, fetch, listOffsets, offsetForLeaderEpoch],
  ...[heartbeat, syncGroup, joinGroup, leaveGroup, listGroups, describeGroups],
  ...[offsetCommit, offsetFetch, offsetDelete, deleteGroups],
  transactions,
  ...[describeConfigs, describeLogDirs, alterConfigs, incrementalAlterConfigs],
  ...[createTopics, createPartitions, deleteRecords, deleteTopics],
].flat();
