import type { RecordToWrite, TopicSettings } from '@robustmq/core';
import { expiresAt } from '@robustmq/core/internal/broker';

/**
 * A message as brokers receive and deliver it. It follows MQTT's model, the richest of the publish-and-subscribe
 * protocols.
 */
export interface Message {
  /** The MQTT topic name. */
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: QoS;
  /** The retain flag, as the publisher set it. */
  readonly retain: boolean;
  /** When the broker received it, in ms since 1970. */
  readonly timestamp: number;
  readonly properties: MessageProperties;
  /** Wall time in ms, set if the record or its topic expires the message earlier than `properties.expiry` does. */
  readonly expiresAt?: number;
}

export type QoS = 0 | 1 | 2;

/** The properties of an MQTT 5 PUBLISH that travel with the message. */
export interface MessageProperties {
  /** 0: bytes, 1: UTF-8. */
  readonly payloadFormat?: 0 | 1;
  /** Seconds from `timestamp` on. */
  readonly expiry?: number;
  readonly contentType?: string;
  readonly responseTopic?: string;
  readonly correlationData?: Uint8Array;
  /** In the publisher's order; names may repeat. */
  readonly user?: readonly UserProperty[];
}

export type UserProperty = readonly [name: string, value: string];

export const NO_PROPERTIES: MessageProperties = Object.freeze({});

/** Seconds left to live, `undefined` without an expiry; 0 or less: expired. [MQTT-3.3.2-6] */
export function secondsLeft(message: Message, now: number): number | undefined {
  const { expiry } = message.properties;
  const own = expiry === undefined ? undefined : expiry - Math.floor(Math.max(0, now - message.timestamp) / 1000);
  if (message.expiresAt === undefined) return own;
  return Math.min(own ?? MAX_SECONDS, Math.ceil((message.expiresAt - now) / 1000));
}

/** The longest expiry that MQTT can encode. */
const MAX_SECONDS = 2 ** 32 - 1;

/** Adds to the message the expiry time that {@link expiresAt} computes for its record. */
export function withExpiry<M extends Message>(
  message: M,
  record: Pick<RecordToWrite, 'timestamp' | 'headers'>,
  settings: TopicSettings,
): M {
  const at = expiresAt(record, settings);
  const { expiry = Number.POSITIVE_INFINITY } = message.properties;
  return at >= message.timestamp + expiry * 1000 ? message : { ...message, expiresAt: at };
}
