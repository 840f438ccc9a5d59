import { consumerGroupHeartbeatSchema } from './consumer-group-heartbeat.ts';

export const shareGroupHeartbeatSchema = {
  key: 76,
  name: 'ShareGroupHeartbeat',
  versions: '1-1',
  flexible: '0+',
  request: {
    groupId: 'string',
    memberId: 'string',
    memberEpoch: 'int32',
    rackId: { type: 'string', nullable: '0+', default: null },
    subscribedTopicNames: { type: ['string'], nullable: '0+', default: null },
  },
  response: consumerGroupHeartbeatSchema.response as typeof consumerGroupHeartbeatSchema.response,
} as const;
