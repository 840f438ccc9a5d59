export const getTelemetrySubscriptionsRequest = {
  versions: '0-0',
  flexible: '0+',
  fields: { clientInstanceId: 'uuid' },
} as const;

export const getTelemetrySubscriptionsResponse = {
  versions: '0-0',
  flexible: '0+',
  fields: {
    throttleTimeMs: { type: 'int32', default: 0 },
    errorCode: 'int16',
    clientInstanceId: 'uuid',
    subscriptionId: 'int32',
    acceptedCompressionTypes: ['int8'],
    pushIntervalMs: 'int32',
    telemetryMaxBytes: 'int32',
    deltaTemporality: 'bool',
    requestedMetrics: ['string'],
  },
} as const;

export const pushTelemetryRequest = {
  versions: '0-0',
  flexible: '0+',
  fields: {
    clientInstanceId: 'uuid',
    subscriptionId: 'int32',
    terminating: 'bool',
    compressionType: 'int8',
    metrics: 'bytes',
  },
} as const;

export const pushTelemetryResponse = {
  versions: '0-0',
  flexible: '0+',
  fields: { throttleTimeMs: { type: 'int32', default: 0 }, errorCode: 'int16' },
} as const;
