import { RobustError } from '@robustmq/core';

/** The error codes of this package. docs/metrics-and-errors.md says what to do about each. */
export const KAFKA_CODES = ['KAFKA_FRAME_INVALID', 'KAFKA_REQUEST_INVALID'] as const;
export type KafkaCode = (typeof KAFKA_CODES)[number];

/** The peer sent something that is not a valid Kafka request. Its connection is closed. */
export class KafkaProtocolError extends RobustError {
  declare readonly code: KafkaCode;
}

export function malformed(what: string): KafkaProtocolError {
  return new KafkaProtocolError('KAFKA_REQUEST_INVALID', what, {
    hint: 'Check that the client uses the Kafka protocol on this port, with a request version that ApiVersions lists',
  });
}
