/**
 * The APIs that a Kafka broker serves and this broker does not. ApiVersions leaves them out, so that clients neither
 * turn on a feature nor wait for one. A client that sends one anyway gets an error, and keeps its connection.
 */

import { ERRORS } from '../error-codes.ts';
import { alterReplicaLogDirsRequest, alterReplicaLogDirsResponse } from '../schema/alter-replica-log-dirs.ts';
import * as tokens from '../schema/delegation-tokens.ts';
import * as voters from '../schema/raft-voters.ts';
import * as shareState from '../schema/share-group-state.ts';
import * as streams from '../schema/streams-groups.ts';
import { type Decoded, type Encodable, listOf, type MessageTable } from '../schema/table.ts';
import * as telemetry from '../schema/telemetry.ts';
import { unregisterBrokerRequest, unregisterBrokerResponse } from '../schema/unregister-broker.ts';
import { updateFeaturesRequest, updateFeaturesResponse } from '../schema/update-features.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { type Api, defineApi } from './api.ts';

const NO_TOKENS = ERRORS.DELEGATION_TOKEN_AUTH_DISABLED;
const MEMBERS = 'RobustMQ manages its own members: use "robust-server cluster" instead';
const STREAMS = 'the streams group protocol is not supported: set group.protocol=classic';

export const unsupportedApis: readonly Api[] = [
  unsupported(
    34,
    'AlterReplicaLogDirs',
    [alterReplicaLogDirsRequest, alterReplicaLogDirsResponse],
    (errorCode, { dirs }) => ({
      results: dirs
        .flatMap(({ topics }) => topics)
        .map(({ name, partitions }) => ({
          topicName: name,
          partitions: listOf(partitions.length, (at) => ({ partitionIndex: partitions[at] ?? -1, errorCode })),
        })),
    }),
  ),
  unsupported(
    38,
    'CreateDelegationToken',
    [tokens.createDelegationTokenRequest, tokens.createDelegationTokenResponse],
    (errorCode) => ({
      errorCode,
      principalType: '',
      principalName: '',
      tokenRequesterPrincipalType: '',
      tokenRequesterPrincipalName: '',
      issueTimestampMs: -1,
      expiryTimestampMs: -1,
      maxTimestampMs: -1,
      tokenId: '',
      hmac: new Uint8Array(),
    }),
    NO_TOKENS,
  ),
  unsupported(
    39,
    'RenewDelegationToken',
    [tokens.renewDelegationTokenRequest, tokens.renewDelegationTokenResponse],
    (errorCode) => ({ errorCode, expiryTimestampMs: -1 }),
    NO_TOKENS,
  ),
  unsupported(
    40,
    'ExpireDelegationToken',
    [tokens.expireDelegationTokenRequest, tokens.expireDelegationTokenResponse],
    (errorCode) => ({ errorCode, expiryTimestampMs: -1 }),
    NO_TOKENS,
  ),
  unsupported(
    41,
    'DescribeDelegationToken',
    [tokens.describeDelegationTokenRequest, tokens.describeDelegationTokenResponse],
    (errorCode) => ({ errorCode, tokens: [] }),
    NO_TOKENS,
  ),
  unsupported(57, 'UpdateFeatures', [updateFeaturesRequest, updateFeaturesResponse], (errorCode) => ({
    errorCode,
    errorMessage: 'RobustMQ has no feature levels to update',
    results: [],
  })),
  unsupported(64, 'UnregisterBroker', [unregisterBrokerRequest, unregisterBrokerResponse], (errorCode) => ({
    errorCode,
    errorMessage: MEMBERS,
  })),
  unsupported(
    71,
    'GetTelemetrySubscriptions',
    [telemetry.getTelemetrySubscriptionsRequest, telemetry.getTelemetrySubscriptionsResponse],
    (errorCode) => ({
      errorCode,
      clientInstanceId: ZERO_UUID,
      subscriptionId: 0,
      acceptedCompressionTypes: [],
      pushIntervalMs: 0,
      telemetryMaxBytes: 0,
      deltaTemporality: false,
      requestedMetrics: [],
    }),
  ),
  unsupported(72, 'PushTelemetry', [telemetry.pushTelemetryRequest, telemetry.pushTelemetryResponse], (errorCode) => ({
    errorCode,
  })),
  unsupported(80, 'AddRaftVoter', [voters.addRaftVoterRequest, voters.addRaftVoterResponse], (errorCode) => ({
    errorCode,
    errorMessage: MEMBERS,
  })),
  unsupported(81, 'RemoveRaftVoter', [voters.removeRaftVoterRequest, voters.removeRaftVoterResponse], (errorCode) => ({
    errorCode,
    errorMessage: MEMBERS,
  })),
  unsupported(
    83,
    'InitializeShareGroupState',
    [shareState.initializeShareGroupStateRequest, shareState.initializeShareGroupStateResponse],
    shareStateErrors,
  ),
  unsupported(
    84,
    'ReadShareGroupState',
    [shareState.readShareGroupStateRequest, shareState.readShareGroupStateResponse],
    shareStateErrors,
  ),
  unsupported(
    85,
    'WriteShareGroupState',
    [shareState.writeShareGroupStateRequest, shareState.writeShareGroupStateResponse],
    shareStateErrors,
  ),
  unsupported(
    86,
    'DeleteShareGroupState',
    [shareState.deleteShareGroupStateRequest, shareState.deleteShareGroupStateResponse],
    shareStateErrors,
  ),
  unsupported(
    87,
    'ReadShareGroupStateSummary',
    [shareState.readShareGroupStateSummaryRequest, shareState.readShareGroupStateSummaryResponse],
    shareStateErrors,
  ),
  unsupported(
    88,
    'StreamsGroupHeartbeat',
    [streams.streamsGroupHeartbeatRequest, streams.streamsGroupHeartbeatResponse],
    (errorCode) => ({
      errorCode,
      errorMessage: STREAMS,
      memberId: '',
      memberEpoch: 0,
      heartbeatIntervalMs: 0,
      acceptableRecoveryLag: 0,
      taskOffsetIntervalMs: 0,
      endpointInformationEpoch: 0,
    }),
  ),
  unsupported(
    89,
    'StreamsGroupDescribe',
    [streams.streamsGroupDescribeRequest, streams.streamsGroupDescribeResponse],
    (errorCode, { groupIds }) => ({
      groups: groupIds.map((groupId) => ({
        errorCode,
        errorMessage: STREAMS,
        groupId,
        groupState: '',
        groupEpoch: 0,
        assignmentEpoch: 0,
        members: [],
      })),
    }),
  ),
];

function unsupported<Request extends MessageTable, Response extends MessageTable>(
  key: number,
  name: string,
  [request, response]: readonly [Request, Response],
  respond: (errorCode: number, request: Decoded<Request>) => NoInfer<Encodable<Response>>,
  errorCode: number = ERRORS.UNSUPPORTED_VERSION,
): Api {
  return defineApi({
    key,
    name,
    request,
    response,
    isUnsupported: true,
    handle(message, { services }) {
      services.metrics.error(errorCode);
      return respond(errorCode, message);
    },
  });
}

/** One response fits all five APIs, because the encoder ignores the fields that a table lacks. */
function shareStateErrors(errorCode: number, { topics }: Decoded<typeof shareState.deleteShareGroupStateRequest>) {
  const errorMessage = 'RobustMQ has no share coordinator: use the APIs for share group offsets';
  const failed = { errorCode, errorMessage, stateEpoch: 0, leaderEpoch: 0, startOffset: -1, stateBatches: [] };
  return {
    results: topics.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map(({ partition }) => ({ partition, ...failed })),
    })),
  };
}
